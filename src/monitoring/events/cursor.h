#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "proto/rutile/events.pb.h"

namespace rutile::monitoring {

// A position in the cluster's event log, as a version vector: the last sequence that was seen from
// each origin. Every journal has the events of one origin in the same order, so a cursor from one
// node is valid on all others.
//
// It remembers the newest kMaxOrigins origins, and takes all events of older ones as seen.
//
// Not thread-safe.
class EventCursor {
 public:
  static constexpr std::size_t kMaxOrigins = 1024;

  EventCursor() = default;
  explicit EventCursor(const EventPosition& position);

  bool Covers(const ClusterEvent& event) const { return Covers(event.origin(), event.sequence()); }
  bool Covers(const EventCursor& other) const;
  // Moves past `event`. Returns false if the cursor covered it already.
  bool Advance(const ClusterEvent& event);
  // Returns the highest origin, or zero if there is none.
  std::uint64_t newest_origin() const;
  EventPosition ToProto() const;

 private:
  bool Covers(std::uint64_t origin, std::uint64_t sequence) const;
  void Set(std::uint64_t origin, std::uint64_t sequence);

  std::map<std::uint64_t, std::uint64_t> sequences_;
};

}  // namespace rutile::monitoring
