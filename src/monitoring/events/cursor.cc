#include "monitoring/events/cursor.h"

#include <algorithm>

namespace rutile::monitoring {

EventCursor::EventCursor(const EventPosition& position) {
  for (const auto& entry : position.sequences()) Set(entry.first, entry.second);
}

bool EventCursor::Covers(std::uint64_t origin, std::uint64_t sequence) const {
  const auto found = sequences_.find(origin);
  if (found != sequences_.end()) return sequence <= found->second;
  return sequences_.size() == kMaxOrigins && origin < sequences_.begin()->first;
}

bool EventCursor::Covers(const EventCursor& other) const {
  return std::ranges::all_of(other.sequences_,
                             [this](const auto& last) { return Covers(last.first, last.second); });
}

bool EventCursor::Advance(const ClusterEvent& event) {
  if (Covers(event)) return false;
  Set(event.origin(), event.sequence());
  return true;
}

void EventCursor::Set(std::uint64_t origin, std::uint64_t sequence) {
  sequences_[origin] = sequence;
  if (sequences_.size() > kMaxOrigins) sequences_.erase(sequences_.begin());
}

std::uint64_t EventCursor::newest_origin() const {
  return sequences_.empty() ? 0 : sequences_.rbegin()->first;
}

EventPosition EventCursor::ToProto() const {
  EventPosition position;
  position.mutable_sequences()->insert(sequences_.begin(), sequences_.end());
  return position;
}

}  // namespace rutile::monitoring
