#include "store/snapshot/snapshot_queue.h"

#include <algorithm>

#include "base/diagnostics/probe.h"

namespace rutile::store {

bool SnapshotQueue::Add(const Request& request) {
  const auto [entry, is_new] =
      entries_.try_emplace({request.region, request.to.id}, Entry{.number = next_number_++});
  entry->second.request = request;
  RUTILE_SOMETIMES(!is_new, "store: a snapshot is requested while its transfer is in progress");
  if (!is_new) return false;
  Destination& destination = destinations_[request.to.store];
  const bool may_start = request.region < kFirstUserRegion ||
                         (destination.waiting.empty() && destination.running < max_running_);
  RUTILE_SOMETIMES(!may_start, "store: a snapshot waits for other transfers to its store");
  if (may_start) {
    ++destination.running;
  } else {
    destination.waiting.emplace(entry->second.number, entry->first);
  }
  return may_start;
}

std::optional<SnapshotQueue::Request> SnapshotQueue::TakeNext() {
  for (auto& [store, destination] : destinations_) {
    if (destination.waiting.empty() || destination.running >= max_running_) continue;
    ++destination.running;
    return entries_.at(destination.waiting.extract(destination.waiting.begin()).mapped()).request;
  }
  return std::nullopt;
}

void SnapshotQueue::Remove(RegionId region, PeerId to) {
  if (const auto entry = entries_.find({region, to}); entry != entries_.end()) Erase(entry);
}

void SnapshotQueue::RemoveRegion(RegionId region) {
  auto entry = entries_.lower_bound({region, PeerId()});
  while (entry != entries_.end() && entry->first.first == region) entry = Erase(entry);
}

bool SnapshotQueue::IsWaiting(RegionId region, PeerId to) const {
  const auto entry = entries_.find({region, to});
  return entry != entries_.end() &&
         destinations_.at(entry->second.request.to.store).waiting.contains(entry->second.number);
}

bool SnapshotQueue::has_waiting() const {
  return std::ranges::any_of(destinations_,
                             [](const auto& one) { return !one.second.waiting.empty(); });
}

SnapshotQueue::Entries::iterator SnapshotQueue::Erase(Entries::iterator entry) {
  Destination& destination = destinations_.at(entry->second.request.to.store);
  if (destination.waiting.erase(entry->second.number) == 0) --destination.running;
  return entries_.erase(entry);
}

}  // namespace rutile::store
