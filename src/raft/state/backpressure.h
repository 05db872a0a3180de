#pragma once

#include <cstddef>
#include <cstdint>

#include "raft/log_tail.h"
#include "raft/state/backlog.h"
#include "raft/types.h"

namespace rutile::raft {

// Counts the bytes of entries that a peer has submitted to its log writer but that are not yet
// durable, and of those that it has dispatched but that are not yet applied. Their sum is limited
// by Options::max_backlog_bytes.
//
// Both amounts drain without any message from another peer, so rejecting entries at the limit
// cannot cause a deadlock. Uncommitted entries are not counted, because committing them can require
// more entries.
//
// A leader at the limit rejects proposals. A follower keeps replying, because silence would look
// like a dead peer. It advertises its remaining capacity in every reply, and tells the leader when
// it has recovered.
//
// Not thread-safe: owned by LocalPeer.
class Backpressure {
 public:
  std::size_t bytes() const { return writing_.bytes() + applying_.bytes(); }
  // Returns how many more bytes fit under `limit`, or kUnlimitedCapacity while at least half of it
  // is free.
  std::uint64_t FreeCapacity(std::size_t limit) const;

  void OnSubmitted(const LogTail::Write& write);
  void OnDispatched(const LogSlice& slice);
  void OnDurable(WriteNumber write) { writing_.DoneUpTo(write.value()); }
  void OnApplied(Index index) { applying_.DoneUpTo(index.value()); }
  // A snapshot replaces the state machine, so the dispatched entries no longer count.
  void OnSnapshot() { applying_.Clear(); }

  // Records that a reply has advertised `capacity` to the leader.
  void OnAdvertised(std::uint64_t capacity) { throttled_ = capacity != kUnlimitedCapacity; }
  // Returns true if the last reply advertised a limited capacity and the capacity is now unlimited
  // again. It returns true only once for each such recovery.
  bool TakeRecovery(std::size_t limit) {
    if (!throttled_ || FreeCapacity(limit) != kUnlimitedCapacity) return false;
    throttled_ = false;
    return true;
  }

 private:
  Backlog writing_ = {};    // Keyed by write number.
  Backlog applying_ = {};   // Keyed by log index.
  bool throttled_ = false;  // The last reply advertised a limited capacity.
};

}  // namespace rutile::raft
