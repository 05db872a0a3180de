// Uses the former public names of the Raft library. It only has to compile.

#include "raft/raft.h"

void UseFormerLogTailNames(rutile::raft::LogTail& tail) {
  const rutile::raft::LogTail::HandOutRule rule{};
  static_cast<void>(tail.HandOutLimit(rule));
  rutile::LogSlice slice = tail.HandOut(rule);
  tail.HandOut(rule, slice);
}

void UseFormerRaftNames(rutile::raft::Raft& raft, rutile::Instant now) {
  static_cast<void>(raft.TakeOver(now));
  static_cast<void>(raft.Beat(now));
  static_cast<void>(raft.Hasten(now));
  raft.SetBound(true);
  raft.SetBacked(true);
  static_cast<void>(raft.catch_up_mark());
  static_cast<void>(raft.is_quiet());
  static_cast<void>(rutile::raft::kAnyRoom);
  static_cast<void>(rutile::raft::ChangeAtOnce(raft.configuration(), {}));
}
