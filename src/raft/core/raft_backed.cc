// Leases by nodes, as far as the core knows of them: docs/design/leases.md.
//
// The host keeps followers from voting for as long as their nodes support the leader's node. So
// heartbeats are left with their other jobs: to repair, to carry reads, and to tell the commit
// index when no append does. A leader that merely replicates has none of these.

#include "base/diagnostics/probe.h"
#include "raft/core/core.h"

namespace rutile::raft {
namespace {

// After anything but plain replication. Some may be lost.
constexpr std::uint8_t kBeatsAfterUnrest = 10;

}  // namespace

void Raft::Core::SetBound(bool bound) { bound_ = bound; }

void Raft::Core::SetBacked(bool backed) {
  backed_ = backed;
  if (!backed) owed_beats_ = kBeatsAfterUnrest;
}

Effects Raft::Core::Hasten(Instant now) {
  return Run(now, {.kind = CoreInput::Kind::kTick}, [this] {
    const bool may = role_ == Role::kFollower && !quiet_ && MayCampaign() && !RefusesVotes();
    if (may && Deference() == 0) BecomePreCandidate();
  });
}

void Raft::Core::NoteUnrest(const CoreInput& input) {
  using Kind = CoreInput::Kind;
  if (input.kind == Kind::kMessage) {
    const Message& message = *input.message;
    if (message.type == MessageType::kAppendReply && !message.rejected) return;
    if (message.type == MessageType::kHeartbeatReply && !message.round.IsZero()) return;
  }
  const bool is_plain = input.kind == Kind::kTick || input.kind == Kind::kPropose ||
                        input.kind == Kind::kDurable || input.kind == Kind::kApplied;
  if (!is_plain) owed_beats_ = kBeatsAfterUnrest;
}

// The clock's heartbeat is due. True: it is not needed, and counts as answered.
bool Raft::Core::SkipBeat() {
  if (!backed_) return false;
  // Priorities travel with heartbeats.
  bool is_needed = owed_beats_ > 0 || idle_ticks_ >= options_.election_ticks ||
                   options_.priority != 0 || !transferee_.IsZero() || rounds_.HasWaiting();
  if (owed_beats_ > 0) --owed_beats_;
  for (auto& [to, peer] : peers_) {
    const bool lags = peer.IsStalled(tail_.last().index) || !peer.kept_from().IsZero() ||
                      peer.state() != Progress::State::kReplicate || peer.room() != kAnyRoom;
    // Who answers although its node seems dead has a host that sends no beats.
    is_needed |= IsLive(to) ? lags || peer.priority() != 0 : peer.lately_active();
  }
  if (is_needed) return false;
  RUTILE_SOMETIMES(true, "raft: a busy leader leaves out a heartbeat");
  heartbeat_ticks_ = 0;
  for (auto& [to, peer] : peers_) peer.set_active(IsLive(to));
  return true;
}

}  // namespace rutile::raft
