#pragma once

#include <cstddef>
#include <cstdint>

#include "raft/log_tail.h"
#include "raft/state/backlog.h"
#include "raft/types.h"

namespace rutile::raft {

// Counts the bytes of entries that a peer has given to its log writer or dispatched to apply, and
// that are not done yet.
//
// Both amounts shrink without any further message, so a peer can refuse more entries without
// blocking what it is waiting for. Uncommitted entries are not counted, because committing them can
// require more entries.
//
// A leader at the limit refuses proposals. A follower advertises its remaining room in every reply,
// because silence would look like a dead peer, and tells the leader when it has recovered.
//
// Not thread-safe: owned by LocalPeer.
class Backpressure {
 public:
  std::size_t bytes() const { return writing_.bytes() + applying_.bytes(); }
  // Returns how many more bytes fit under `limit`, or kAnyRoom while at least half of it is free.
  std::uint64_t Room(std::size_t limit) const;

  void OnSubmitted(const LogTail::Write& write);
  void OnDispatched(const LogSlice& slice);
  void OnDurable(WriteNumber write) { writing_.DoneUpTo(write.value()); }
  void OnApplied(Index index) { applying_.DoneUpTo(index.value()); }
  // A snapshot replaces the state machine, so the dispatched entries no longer count.
  void OnSnapshot() { applying_.Clear(); }

  // Records that a reply has told the leader `room`.
  void OnAdvertised(std::uint64_t room) { throttled_ = room != kAnyRoom; }
  // Returns true once when the leader was told to slow down and no longer has to.
  bool TakeRecovery(std::size_t limit) {
    if (!throttled_ || Room(limit) != kAnyRoom) return false;
    throttled_ = false;
    return true;
  }

 private:
  Backlog writing_ = {};    // Keyed by write number.
  Backlog applying_ = {};   // Keyed by log index.
  bool throttled_ = false;  // The last reply advertised limited room.
};

}  // namespace rutile::raft
