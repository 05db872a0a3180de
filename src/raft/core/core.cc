// The common steps of every call into the core, and the routing of inputs to its components.

#include "raft/core/core.h"

#include <utility>

#include "base/check.h"
#include "base/diagnostics/probe.h"

namespace rutile::raft {

Raft::Core::Core(const Options& options, Start start, Random& random, Instant now)
    // Before a restart the peer may have promised to refuse votes, and it has forgotten that.
    : timer_(random, start.fresh ? now : now + options.vote_refusal),
      self_(options, std::move(start), now),
      forwarded_reads_(random.Next() >> 1) {
  const LogTail& tail = self_.tail();
  if (const Index resident = tail.first_resident(); resident <= tail.last().index) {
    FollowConfigurations(tail.Read(resident.Prev(), tail.last().index, SIZE_MAX)->entries);
  }
  timer_.Reset(options);
  CheckInvariants();
  if (options.observer != nullptr) options.observer->OnStart(self_.View(), self_.hard_state());
}

// --- The common steps of every call.

void Raft::Core::Finish() {
  Effects& out = self_.effects();
  if (poisoned()) {
    // Report the failure to the host, but let nothing derived from the broken state reach peers.
    out = {.reads = std::move(out.reads), .state_changed = true, .poisoned = *poisoned_};
  } else {
    if (leadership_ && leadership_->membership_unsettled()) {
      if (!leadership_->SettleMembership(self_)) BecomeFollower(self_.term(), PeerId());
    }
    self_.Flush();
    CheckInvariants();
  }
  if (Observer* observer = self_.options().observer) observer->OnFinish(self_.View(), out);
}

void Raft::Core::CheckInvariants() const {
  const Role role = self_.role();
  const bool leads = role == Role::kLeader;
  const bool campaigns = role == Role::kPreCandidate || role == Role::kCandidate;
  RUTILE_CHECK(self_.tail().last().term <= self_.term(), DebugString());
  RUTILE_CHECK(leads == (self_.leader() == self_.id()), DebugString());
  RUTILE_CHECK(leads == (leadership_ != nullptr), DebugString());
  RUTILE_CHECK(campaigns == (votes_ != nullptr), DebugString());
  RUTILE_CHECK(role != Role::kCandidate || self_.hard_state().vote == self_.id(), DebugString());
  RUTILE_CHECK(!self_.impaired() || role == Role::kFollower, DebugString());
  RUTILE_CHECK(!campaigns || !hibernation_.hibernating(), DebugString());
  if (!leads) return;
  for (const auto& [id, peer] : leadership_->followers()) {
    RUTILE_CHECK(peer.match() <= self_.tail().last().index, DebugString());
    peer.CheckInvariants();
  }
}

// --- Ticks and messages.

Effects Raft::Core::Tick(Instant now) {
  return Run(now, {.kind = CoreInput::Kind::kTick}, [this] {
    if (hibernation_.hibernating()) return;
    handover_.Tick();
    if (leadership_) return TickLeader();
    if (!forwarded_reads_.empty()) FailReads(forwarded_reads_.Tick());
    TickElection();
  });
}

void Raft::Core::TickLeader() {
  Leadership& leadership = *leadership_;
  if (!leadership.TickQuorum(self_, handover_)) return BecomeFollower(self_.term(), PeerId());
  hibernation_.OnLeaderTick(self_, leadership);
  if (leadership.TickHeartbeat(self_) && !hibernation_.SkipHeartbeat(self_, leadership)) {
    if (hibernation_.ShouldRequest(self_, leadership)) {
      RUTILE_SOMETIMES(true, "raft: a leader asks its followers to hibernate");
      leadership.SendPeriodicHeartbeat(self_, &hibernation_.live_peers());
      hibernation_.MaybeHibernate(self_, leadership);  // There may be no follower to wait for.
    } else {
      leadership.SendPeriodicHeartbeat(self_);
    }
  }
  leadership.TickTransfer(self_);
}

Effects Raft::Core::Step(Instant now, Message&& message) {
  return Run(now, {.kind = CoreInput::Kind::kMessage, .message = &message}, [&] {
    if (message.to != self_.id() || message.from == self_.id() || message.from.IsZero()) return;
    if (AdmitTerm(message)) Dispatch(message);
  });
}

// Applies the term rules of Raft 5.1. An admitted message has the peer's own term, except for
// pre-votes, which name a future term, and for snapshots.
bool Raft::Core::AdmitTerm(const Message& message) {
  const Term term = self_.term();
  switch (message.type) {
    case MessageType::kPreVote: return true;
    case MessageType::kPreVoteReply:
      if (message.granted) return message.term == term.Next();
      break;
    case MessageType::kVote:
      // A vote request does not depose a live leader, whatever its term (Raft 6.4.1 and 9.6).
      if (!message.transfer && message.term >= term && RefusesVotes()) return false;
      break;
    case MessageType::kSnapshot:
      // A snapshot holds only committed entries, so it stays valid after its sender was deposed.
      if (message.term < term) return true;
      break;
    default: break;
  }
  if (message.term < term) {
    ReplyToStaleTerm(message);
    return false;
  }
  if (message.term > term) {
    const bool leads =
        message.type == MessageType::kAppend || message.type == MessageType::kHeartbeat;
    BecomeFollower(message.term, leads ? message.from : PeerId());
  }
  return true;
}

// Tells the sender of a request that its term is stale. No other peer may be able to reach it, and
// until it learns the new term, it disrupts the group or is stuck.
void Raft::Core::ReplyToStaleTerm(const Message& message) {
  switch (message.type) {
    case MessageType::kVote:
      return self_.Promise(self_.MakeMessage(MessageType::kVoteReply, message.from));
    case MessageType::kAppend: {
      Message reply = self_.MakeMessage(MessageType::kAppendReply, message.from);
      reply.rejected = true;
      reply.match = message.slice.prev.index;
      return self_.Promise(std::move(reply));
    }
    case MessageType::kHeartbeat:
      return self_.Promise(self_.MakeMessage(MessageType::kHeartbeatReply, message.from));
    case MessageType::kReadIndex: {
      Message reply = self_.MakeMessage(MessageType::kReadIndexReply, message.from);
      reply.read = message.read;
      return self_.Promise(std::move(reply));
    }
    default: return;
  }
}

void Raft::Core::Dispatch(Message& message) {
  switch (message.type) {
    case MessageType::kPreVote: return HandlePreVote(message);
    case MessageType::kPreVoteReply: return HandlePreVoteReply(message);
    case MessageType::kVote: return HandleVote(message);
    case MessageType::kVoteReply: return HandleVoteReply(message);
    case MessageType::kTimeoutNow: return HandleTimeoutNow(message);
    case MessageType::kAppend: return HandleAppend(message);
    case MessageType::kHeartbeat: return HandleHeartbeat(message);
    case MessageType::kSnapshot: return HandleSnapshot(message);
    case MessageType::kReadIndex: return HandleReadIndex(message);
    case MessageType::kReadIndexReply: return HandleReadIndexReply(message);
    case MessageType::kAppendReply:
      if (leadership_) leadership_->HandleAppendReply(self_, message);
      return;
    case MessageType::kHeartbeatReply:
      if (leadership_ && leadership_->HandleHeartbeatReply(self_, message)) {
        hibernation_.MaybeHibernate(self_, *leadership_);
      }
      return;
  }
}

// --- Requests of the host.

ProposeResult Raft::Core::Propose(Instant now, std::span<Bytes> payloads) {
  RUTILE_CHECK(!payloads.empty());
  ProposeResult result;
  if (!leadership_) {
    result.outcome = poisoned() ? ProposeError::kPoisoned : ProposeError::kNotLeader;
  } else if (const std::optional<ProposeError> error = leadership_->CheckProposal(self_)) {
    result.outcome = *error;
  } else {
    result.outcome = Proposed{.id = {self_.term(), self_.tail().last().index.Next()}};
    Run(now, {.kind = CoreInput::Kind::kPropose}, result.effects,
        [&] { leadership_->Propose(self_, payloads); });
  }
  return result;
}

std::pair<Result<Proposed>, Effects> Raft::Core::ProposeChange(Instant now,
                                                               const ConfigurationChange& change) {
  if (poisoned()) return {Status(Code::kInternal, "the replica is poisoned"), Effects()};
  if (!leadership_) return {Status(Code::kUnavailable, "this peer does not lead"), Effects()};
  Result<Configuration> next = leadership_->CheckChange(self_, change);
  if (!next.ok()) return {next.status(), Effects()};
  const Proposed proposed{.id = {self_.term(), self_.tail().last().index.Next()}};
  return {proposed, Run(now, {.kind = CoreInput::Kind::kPropose}, [&] {
            leadership_->AppendConfiguration(self_, next.value(), change.context);
          })};
}

Effects Raft::Core::ReadIndex(Instant now, ReadId id, Rare<std::string> context) {
  if (poisoned()) return {.reads = {{.id = id}}};
  return Run(now, {.kind = CoreInput::Kind::kReadIndex}, [&] {
    if (self_.options().witness) {
      FailReads({id});  // A witness has no data to serve.
    } else if (leadership_) {
      leadership_->Read(self_, {.from = self_.id(), .id = id, .context = std::move(context)});
    } else if (self_.leader().IsZero()) {
      RUTILE_SOMETIMES(true, "raft: a read arrives while no leader is known");
      FailReads({id});
    } else {
      Message& message = self_.Send(MessageType::kReadIndex, self_.leader());
      message.read = forwarded_reads_.Add(id, self_.options().election_ticks);
      message.context = std::move(context);
    }
  });
}

void Raft::Core::HandleReadIndex(Message& message) {
  // A removed peer gets no read index, because its log would never reach it.
  if (leadership_ && leadership_->followers().Find(message.from) != nullptr) {
    return leadership_->Read(
        self_, {.from = message.from, .id = message.read, .context = std::move(message.context)});
  }
  RUTILE_SOMETIMES(true, "raft: a read is forwarded to a peer that is not the leader");
  // A reply with a zero index tells the sender to retry.
  Message& reply = self_.Send(MessageType::kReadIndexReply, message.from);
  reply.read = message.read;
  reply.context = std::move(message.context);
}

Effects Raft::Core::ForceCommit(Instant now) {
  return Run(now, {.kind = CoreInput::Kind::kCampaign},
             [this] { self_.tail().CommitTo(self_.tail().last().index); });
}

Effects Raft::Core::BroadcastHeartbeat(Instant now) {
  return Run(now, {.kind = CoreInput::Kind::kReadIndex}, [this] {
    if (leadership_) leadership_->SendHeartbeat(self_);
  });
}

Effects Raft::Core::TransferLeadership(Instant now, PeerId to) {
  return Run(now, {.kind = CoreInput::Kind::kTransfer}, [&] {
    if (leadership_) leadership_->TransferTo(self_, to);
  });
}

Effects Raft::Core::SetPriority(Instant now, std::int32_t priority) {
  // The other peers learn the new priority from the next heartbeat round.
  return Run(now, {.kind = CoreInput::Kind::kPriority}, [&] { self_.set_priority(priority); });
}

Effects Raft::Core::SetLimits(Instant now, const Limits& limits) {
  return Run(now, {.kind = CoreInput::Kind::kLimits}, [&] {
    self_.SetLimits(limits);
    if (leadership_) leadership_->replicator().ResumeStreams(self_);
  });
}

std::vector<PeerId> Raft::Core::StopKeeping(Index below) {
  if (leader_kept_from_ < below) leader_kept_from_ = Index();
  return leadership_ ? leadership_->followers().StopKeeping(below) : std::vector<PeerId>();
}

// --- Completions.

Effects Raft::Core::OnDurable(Instant now, const Mark& mark) {
  return Run(now, {.kind = CoreInput::Kind::kDurable, .mark = &mark}, [&] {
    const bool advanced = self_.OnDurable(mark);
    if (votes_ && votes_->own_vote_pending() && self_.IsVoteDurable()) {
      votes_->OnOwnVoteDurable();
      self_.Notify(CoreChange::kOwnVote);
      RecordVote(self_.id(), true);
    }
    if (advanced && leadership_) leadership_->OnDurable(self_);
  });
}

Effects Raft::Core::OnApplied(Instant now, Index index) {
  return Run(now, {.kind = CoreInput::Kind::kApplied, .index = index},
             [&] { self_.OnApplied(index); });
}

Effects Raft::Core::OnColdRead(Instant now, const ColdRead& read, LogSlice slice) {
  return Run(now, {.kind = CoreInput::Kind::kColdRead}, [&] {
    if (leadership_) leadership_->replicator().OnColdRead(self_, read, std::move(slice));
  });
}

Effects Raft::Core::OnSnapshotSent(Instant now, PeerId to_peer, LogId id, bool sent) {
  return Run(now, {.kind = CoreInput::Kind::kSnapshotSent}, [&] {
    if (leadership_) leadership_->replicator().OnSnapshotSent(self_, to_peer, id, sent);
  });
}

Effects Raft::Core::OnUnreachable(Instant now, PeerId peer) {
  return Run(now, {.kind = CoreInput::Kind::kUnreachable}, [&] {
    if (leadership_) leadership_->replicator().OnUnreachable(peer);
  });
}

// --- Waking from hibernation.

Effects Raft::Core::OnPeerLiveness(Instant now, PeerId peer, bool live) {
  return Run(now, {.kind = CoreInput::Kind::kLiveness}, [&] {
    if (!hibernation_.SetLive(peer, live)) return;
    if (leadership_) {
      const bool wakes = hibernation_.OnFollowerLiveness(self_, *leadership_, peer);
      if (wakes && hibernation_.hibernating()) WakeLeader(/*send_heartbeat=*/true);
    } else if (peer == self_.leader() && !live && hibernation_.hibernating()) {
      RUTILE_SOMETIMES(true, "raft: the leader of a hibernated follower goes down");
      WakeFollower(/*leader_is_down=*/true);
    }
  });
}

void Raft::Core::WakeFor(const CoreInput& input) {
  if (leadership_) {
    // The append of a proposal wakes the followers as well as a heartbeat does.
    return WakeLeader(!hibernation_.has_lease_quorum() || input.kind != CoreInput::Kind::kPropose);
  }
  WakeFollower(/*leader_is_down=*/false);
  const PeerId leader = self_.leader();
  if (leader.IsZero() || (input.message != nullptr && input.message->from == leader)) return;
  RUTILE_SOMETIMES(true, "raft: a follower wakes its leader");
  // Without this, a disruptive candidate could win merely because hibernated followers have not
  // heard from their leader recently.
  timer_.ExtendRefusal(self_.options(), self_.now());
  // This reply acknowledges no round. It only tells the leader that the follower is awake.
  self_.Promise(self_.MakeMessage(MessageType::kHeartbeatReply, leader));
}

void Raft::Core::WakeLeader(bool send_heartbeat) {
  hibernation_.Wake(self_.options());
  leadership_->OnWake();
  if (send_heartbeat) leadership_->SendPeriodicHeartbeat(self_);
}

void Raft::Core::WakeFollower(bool leader_is_down) {
  hibernation_.Wake(self_.options());
  timer_.OnWake(self_.options(), leader_is_down);
}

// --- Status.

std::vector<PeerStatus> Raft::Core::Peers() const {
  std::vector<PeerStatus> all;
  if (!leadership_) return all;
  all.reserve(leadership_->followers().size());
  // Followers do not reply to a hibernated leader, so the liveness of their nodes is used instead.
  const bool hibernating = hibernation_.hibernating();
  for (const auto& [id, peer] : leadership_->followers()) {
    all.push_back({.id = id,
                   .match = peer.match(),
                   .next = peer.next(),
                   .state = std::string(ToString(peer.state())),
                   .active = hibernating ? hibernation_.IsLive(id) : peer.active(),
                   .lately_active = hibernating ? hibernation_.IsLive(id) : peer.lately_active(),
                   .paused = !peer.CanSend(Replicator::WindowOf(self_.options())),
                   .inflight = peer.inflight(),
                   .priority = peer.priority(),
                   .applied = peer.applied(),
                   .room = peer.capacity()});
  }
  return all;
}

Index Raft::Core::KeptFrom() const {
  return leadership_ ? leadership_->followers().KeptFrom() : leader_kept_from_;
}

std::string Raft::Core::DebugString() const {
  std::string text = "peer " + ToString(self_.id()) + " " +
                     std::string(raft::ToString(self_.role())) + (is_hibernated() ? " quiet" : "") +
                     " leader " + ToString(self_.leader()) + " " +
                     raft::ToString(self_.hard_state()) + " " +
                     raft::ToString(self_.configuration()) + " log " + self_.tail().DebugString();
  if (!leadership_) return text;
  for (const auto& [id, peer] : leadership_->followers()) {
    text += " [" + ToString(id) + " " + std::string(raft::ToString(peer.state())) + " match " +
            ToString(peer.match()) + " next " + ToString(peer.next()) + "]";
  }
  return text;
}

}  // namespace rutile::raft
