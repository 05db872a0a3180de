#include "raft/core/forwarded_reads.h"

#include <algorithm>

namespace rutile::raft {

ReadId ForwardedReads::Add(ReadId id, int timeout_ticks) {
  const ReadId number(next_++);
  requests_.push_back({.number = number, .id = id, .ticks_left = timeout_ticks});
  return number;
}

std::optional<ReadId> ForwardedReads::Take(ReadId number) {
  const auto* const it = std::lower_bound(
      requests_.begin(), requests_.end(), number,
      [](const Request& request, ReadId wanted) { return request.number < wanted; });
  if (it == requests_.end() || it->number != number) return std::nullopt;
  const ReadId id = it->id;
  requests_.erase(it);
  return id;
}

std::vector<ReadId> ForwardedReads::Tick() {
  std::vector<ReadId> expired;
  for (Request& request : requests_) {
    if (--request.ticks_left <= 0) expired.push_back(request.id);
  }
  if (expired.empty()) return expired;
  erase_if(requests_, [](const Request& request) { return request.ticks_left <= 0; });
  return expired;
}

std::vector<ReadId> ForwardedReads::Abandon() {
  std::vector<ReadId> all;
  all.reserve(requests_.size());
  for (const Request& request : requests_) all.push_back(request.id);
  requests_ = {};
  return all;
}

}  // namespace rutile::raft
