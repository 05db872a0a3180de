#pragma once

#include <cstdint>

#include "raft/leader/progress.h"
#include "raft/log_tail.h"
#include "raft/types.h"

namespace rutile::raft {

// Tracks a transfer of leadership (Raft 3.10) and its effect on the leader's lease.
//
// The leader waits until the target has the whole log and has applied nearly all of it, and then
// sends TimeoutNow. Voters grant the resulting vote request despite their promise to this leader,
// and the message can arrive at any later time. The lease is therefore suspended during a transfer,
// and is lost for the rest of the term once TimeoutNow was sent.
//
// Not thread-safe: owned by Leadership.
class LeaderTransfer {
 public:
  // A follower that lags by at most this many entries can serve soon after it is elected.
  static constexpr std::uint64_t kMaxLag = 64;
  static bool HasAppliedEnough(const Progress& peer, const LogTail& tail) {
    return peer.applied().Plus(kMaxLag) >= tail.committed();
  }

  bool active() const { return !target_.IsZero(); }
  PeerId target() const { return target_; }
  bool forbids_lease() const { return active() || timeout_now_sent_; }

  // Starts a transfer, replacing any other.
  void Begin(PeerId target);
  // Returns whether the target is ready to campaign. If so, the caller must send it TimeoutNow.
  bool TakeTimeoutNow(const Progress& target, const LogTail& tail);
  // Returns true if this tick abandons the transfer, `timeout_ticks` after it began.
  bool Tick(int timeout_ticks);

 private:
  PeerId target_ = {};             // Zero if no transfer is in progress.
  int ticks_ = 0;                  // Counts from Begin().
  bool timeout_now_sent_ = false;  // Stays set after the transfer is abandoned.
};

}  // namespace rutile::raft
