#include "raft/leader/leader_transfer.h"

#include "base/diagnostics/probe.h"

namespace rutile::raft {

void LeaderTransfer::Begin(PeerId target) {
  target_ = target;
  ticks_ = 0;
}

bool LeaderTransfer::TakeTimeoutNow(const Progress& target, const LogTail& tail) {
  // A match index covers only durable entries, so the new leader cannot lose any of them.
  if (target.match() != tail.last().index) return false;
  // A leader with a large apply backlog would leave the group unavailable until it has caught up.
  const bool applied = HasAppliedEnough(target, tail);
  RUTILE_SOMETIMES(!applied, "raft: a leader transfer waits for the target to apply");
  if (!applied) return false;
  RUTILE_SOMETIMES(timeout_now_sent_, "raft: TimeoutNow is sent twice in one term");
  timeout_now_sent_ = true;
  return true;
}

bool LeaderTransfer::Tick(int timeout_ticks) {
  if (!active() || ++ticks_ < timeout_ticks) return false;
  RUTILE_SOMETIMES(true, "raft: a leader transfer times out");
  target_ = PeerId();
  return true;
}

}  // namespace rutile::raft
