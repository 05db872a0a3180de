#pragma once

#include <cstdint>

#include "raft/leader/progress_tracker.h"
#include "raft/state/local_peer.h"

namespace rutile::raft {

// Decides when a leader transfers leadership to a voter of higher priority.
//
// If that voter cannot stay leader, the group would do nothing but hand leadership back and forth.
// Each handover therefore doubles the pause before the next one. The backoff has to outlive a
// leadership, so this object is not part of Leadership. Safety does not depend on it.
//
// Not thread-safe: owned by Raft::Core.
class PriorityHandover {
 public:
  // Call this on every tick, in every role.
  void Tick() { ++ticks_; }
  // Returns an active, caught-up follower of `priority` and starts the next pause. Returns zero if
  // there is none or the current pause is not over.
  PeerId PickTarget(const LocalPeer& self, const ProgressTracker& followers, std::int32_t priority);

 private:
  int ticks_ = 0;  // Counts from the last handover.
  int pause_ = 0;  // The next handover waits until ticks_ reaches this.
};

}  // namespace rutile::raft
