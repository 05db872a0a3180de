#include "raft/core/forwarded_reads.h"

#include <algorithm>

namespace rutile::raft {

ReadId ForwardedReads::Add(ReadId id, int timeout_ticks) {
  const ReadId number(next_++);
  questions_.push_back({.number = number, .id = id, .ticks_left = timeout_ticks});
  return number;
}

std::optional<ReadId> ForwardedReads::Take(ReadId number) {
  const auto* const it = std::lower_bound(
      questions_.begin(), questions_.end(), number,
      [](const Question& question, ReadId wanted) { return question.number < wanted; });
  if (it == questions_.end() || it->number != number) return std::nullopt;
  const ReadId id = it->id;
  questions_.erase(it);
  return id;
}

std::vector<ReadId> ForwardedReads::Tick() {
  std::vector<ReadId> expired;
  for (Question& question : questions_) {
    if (--question.ticks_left <= 0) expired.push_back(question.id);
  }
  if (expired.empty()) return expired;
  erase_if(questions_, [](const Question& question) { return question.ticks_left <= 0; });
  return expired;
}

std::vector<ReadId> ForwardedReads::Abandon() {
  std::vector<ReadId> all;
  all.reserve(questions_.size());
  for (const Question& question : questions_) all.push_back(question.id);
  questions_ = {};
  return all;
}

}  // namespace rutile::raft
