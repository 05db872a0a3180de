#include "raft/core/hibernation.h"

#include <algorithm>
#include <optional>

#include "base/diagnostics/probe.h"
#include "raft/quorum.h"
#include "raft/state/witness.h"

namespace rutile::raft {
namespace {

// A leader with a lease quorum sends this many heartbeats after any input other than plain
// replication, because some of them may be lost.
constexpr std::uint8_t kRepairHeartbeats = 10;

bool IsPlainReplication(const CoreInput& input) {
  using Kind = CoreInput::Kind;
  if (input.kind == Kind::kMessage) {
    const Message& message = *input.message;
    return (message.type == MessageType::kAppendReply && !message.rejected) ||
           (message.type == MessageType::kHeartbeatReply && !message.round.IsZero());
  }
  return input.kind == Kind::kTick || input.kind == Kind::kPropose ||
         input.kind == Kind::kDurable || input.kind == Kind::kApplied;
}

// Returns whether `message` is a request to hibernate or an agreement to one.
bool IsHibernationMessage(const Message& message, Term term) {
  return message.quiet && message.term == term &&
         (message.type == MessageType::kHeartbeat || message.type == MessageType::kHeartbeatReply);
}

}  // namespace

bool Hibernation::IsLive(PeerId peer) const {
  return std::binary_search(live_.begin(), live_.end(), peer);
}

bool Hibernation::SetLive(PeerId peer, bool live) {
  if (IsLive(peer) == live) return false;
  const auto* const at = std::lower_bound(live_.begin(), live_.end(), peer);
  if (live) {
    live_.insert(at, peer);
  } else {
    live_.erase(at);
  }
  return true;
}

void Hibernation::SetLeaseQuorum(bool has_quorum) {
  has_lease_quorum_ = has_quorum;
  if (!has_quorum) owed_heartbeats_ = kRepairHeartbeats;
}

bool Hibernation::OnInput(const LocalPeer& self, const CoreInput& input) {
  if (has_lease_quorum_ && !IsPlainReplication(input)) owed_heartbeats_ = kRepairHeartbeats;
  switch (input.kind) {
    case CoreInput::Kind::kTick:
    case CoreInput::Kind::kDurable:
    case CoreInput::Kind::kApplied:
    case CoreInput::Kind::kSnapshotSent:
    case CoreInput::Kind::kColdRead:
    case CoreInput::Kind::kUnreachable:
    case CoreInput::Kind::kLimits:
    case CoreInput::Kind::kLiveness: return false;  // The handler of kLiveness decides by itself.
    case CoreInput::Kind::kMessage: {
      const Message& message = *input.message;
      if (IsHibernationMessage(message, self.term()) || message.to != self.id()) return false;
      if (message.type == MessageType::kReadIndex) idle_ticks_ = 0;
      break;
    }
    case CoreInput::Kind::kPropose:
    case CoreInput::Kind::kReadIndex:
    case CoreInput::Kind::kCampaign:
    case CoreInput::Kind::kTransfer:
    case CoreInput::Kind::kPriority: idle_ticks_ = 0; break;
  }
  return hibernating_;
}

void Hibernation::Wake(const Options& options) {
  hibernating_ = false;
  if (!options.node_leases) idle_ticks_ = 0;
}

bool Hibernation::OnHeartbeat(const LocalPeer& self, const Message& heartbeat,
                              bool has_pending_reads) {
  hibernating_ = heartbeat.quiet && self.options().quiet && IsLive(self.leader()) &&
                 heartbeat.commit == self.tail().last().index && self.IsDrained() &&
                 !has_pending_reads && !self.holds_messages() && !self.impaired();
  return hibernating_;
}

void Hibernation::OnElected(const Options& options) {
  idle_ticks_ = options.node_leases ? options.election_ticks : 0;
  has_lease_quorum_ = false;
}

void Hibernation::OnLeaderTick(const LocalPeer& self, const Leadership& leadership) {
  const Options& options = self.options();
  if (!options.quiet) return;
  const bool counts = options.node_leases || IsGroupIdle(self, leadership);
  idle_ticks_ = counts ? std::min(idle_ticks_ + 1, options.election_ticks) : 0;
}

// Under node leases, heartbeats are still needed to repair replication, to confirm reads, to carry
// priorities and to request hibernation.
bool Hibernation::SkipHeartbeat(const LocalPeer& self, Leadership& leadership) {
  if (!has_lease_quorum_) return false;
  bool is_needed = owed_heartbeats_ > 0 || idle_ticks_ >= self.options().election_ticks ||
                   self.options().priority != 0 || leadership.NeedsHeartbeats();
  if (owed_heartbeats_ > 0) --owed_heartbeats_;
  for (auto& [id, peer] : leadership.followers()) {
    const bool lags = peer.CheckStalled(self.tail().last().index) || !peer.kept_from().IsZero() ||
                      peer.state() != Progress::State::kReplicate ||
                      peer.capacity() != kUnlimitedCapacity;
    // A follower that replies although its node seems down has a host without store heartbeats.
    is_needed |= IsLive(id) ? lags || peer.priority() != 0 : peer.lately_active();
  }
  if (is_needed) return false;
  RUTILE_SOMETIMES(true, "raft: a busy leader skips a heartbeat");
  for (auto& [id, peer] : leadership.followers()) peer.set_active(IsLive(id));
  return true;
}

bool Hibernation::ShouldRequest(const LocalPeer& self, const Leadership& leadership) const {
  return idle_ticks_ >= self.options().election_ticks && IsGroupIdle(self, leadership);
}

void Hibernation::MaybeHibernate(const LocalPeer& self, const Leadership& leadership) {
  if (!leadership.replicator().hibernation_requested() || !IsGroupIdle(self, leadership)) return;
  bool some_are_down = false;
  for (const auto& [id, peer] : leadership.followers()) {
    if (!IsLive(id)) {
      some_are_down = true;
    } else if (!peer.agreed_to_hibernate()) {
      return;
    }
  }
  RUTILE_SOMETIMES(some_are_down, "raft: a group hibernates while one of its members is down");
  hibernating_ = true;
  owed_heartbeats_ = 0;
}

bool Hibernation::OnFollowerLiveness(const LocalPeer& self, Leadership& leadership, PeerId peer) {
  Progress* progress = leadership.followers().Find(peer);
  if (progress == nullptr) return false;
  if (!self.options().node_leases) {
    idle_ticks_ = 0;
  } else if (hibernating_ && !IsLive(peer)) {
    progress->OnNodeDown();
    // The remaining followers do not need to know.
    if (HasLiveQuorum(self)) return false;
  }
  leadership.replicator().CancelHibernationRequest();
  return true;
}

bool Hibernation::HasLiveQuorum(const LocalPeer& self) const {
  return CountVotes(self.configuration(), [&](PeerId peer) {
           return std::optional(peer == self.id() || IsLive(peer));
         }) == VoteResult::kWon;
}

bool Hibernation::IsGroupIdle(const LocalPeer& self, const Leadership& leadership) const {
  if (!self.HasCommittedInTerm() || !self.IsDrained() || !leadership.IsIdle(self)) return false;
  for (const auto& [id, peer] : leadership.followers()) {
    if (!IsFollowerIdle(self, id, peer)) return false;
  }
  return HasLiveQuorum(self);
}

bool Hibernation::IsFollowerIdle(const LocalPeer& self, PeerId id, const Progress& peer) const {
  const Options& options = self.options();
  if (!IsLive(id)) return !options.node_leases || !peer.lately_active();
  const Index last = self.tail().last().index;
  const bool replicated = peer.match() == last && peer.capacity() == kUnlimitedCapacity &&
                          peer.state() == Progress::State::kReplicate;
  if (!replicated) return false;
  if (!options.node_leases) return peer.applied() == last;
  // Without heartbeats the applied index is unknown, but the follower checks it before it agrees.
  // The group may also hibernate before a quorum check has handled retention and priorities.
  return peer.kept_from().IsZero() &&
         (peer.priority() <= options.priority || !MayLead(self.configuration(), id));
}

}  // namespace rutile::raft
