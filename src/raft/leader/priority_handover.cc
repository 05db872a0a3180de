#include "raft/leader/priority_handover.h"

#include <algorithm>

#include "base/diagnostics/probe.h"
#include "raft/leader/leader_transfer.h"
#include "raft/state/witness.h"

namespace rutile::raft {
namespace {

// The pause between handovers doubles from one election timeout up to this many.
constexpr int kMaxPauseTimeouts = 64;

bool IsCaughtUp(const Progress& peer, const LogTail& tail) {
  return peer.state() == Progress::State::kReplicate &&
         peer.match().Plus(LeaderTransfer::kMaxLag) >= tail.last().index &&
         LeaderTransfer::HasAppliedEnough(peer, tail);
}

}  // namespace

PeerId PriorityHandover::PickTarget(const LocalPeer& self, const ProgressTracker& followers,
                                    std::int32_t priority) {
  if (ticks_ < pause_) return PeerId();
  for (const auto& [id, peer] : followers) {
    if (!peer.active() || peer.priority() != priority) continue;
    if (!MayLead(self.configuration(), id) || !IsCaughtUp(peer, self.tail())) continue;
    RUTILE_SOMETIMES(true, "raft: leadership is transferred to a voter of higher priority");
    const int timeout = self.options().election_ticks;
    const int longest = kMaxPauseTimeouts * timeout;
    // The backoff is reset if the last handover was long ago.
    const int last_pause = ticks_ >= 2 * longest ? 0 : pause_;
    pause_ = std::clamp(2 * last_pause, timeout, longest);
    ticks_ = 0;
    return id;
  }
  return PeerId();
}

}  // namespace rutile::raft
