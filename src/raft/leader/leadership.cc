#include "raft/leader/leadership.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/diagnostics/probe.h"
#include "raft/state/witness.h"

namespace rutile::raft {
namespace {

// Delivers the read index to the local host or to the follower that forwarded the read. A zero
// `index` tells the reader to retry.
void CompleteRead(LocalPeer& self, ReadRounds::Read read, Index index) {
  if (read.from == self.id()) {
    self.effects().reads.push_back(
        {.id = read.id, .index = index, .context = std::move(read.context)});
    return;
  }
  Message& reply = self.Send(MessageType::kReadIndexReply, read.from);
  reply.read = read.id;
  reply.read_index = index;
  reply.context = std::move(read.context);
}

// Returns the highest index at which the log can agree with one that contains `hint`. This skips a
// whole term at a time (Raft 5.3).
Index AgreementWith(const LogTail& tail, LogId hint) {
  const LogId agreement = tail.FindAgreement(hint);
  const bool found = agreement.index <= hint.index && agreement.term <= hint.term;
  RUTILE_SOMETIMES(!found, "raft: a follower's log diverges before the leader's base");
  // If not even the base matches, return the index below it, which triggers a snapshot.
  return found ? agreement.index : agreement.index.Prev();
}

void NotifyProgress(const LocalPeer& self, PeerId id, const Progress& peer) {
  Observer* const observer = self.options().observer;
  if (observer != nullptr) observer->OnProgress(self.View(), id, peer.match(), peer.next());
}

}  // namespace

void Leadership::Begin(LocalPeer& self, Index kept_from) {
  const LogTail& tail = self.tail();
  catch_up_index_ = tail.committed();
  uncommitted_bytes_ = tail.BytesBetween(tail.committed(), tail.last().index);
  OnConfigurationChanged(self);
  if (!kept_from.IsZero()) {
    RUTILE_SOMETIMES(true, "raft: a new leader retains the log for an earlier leader's snapshot");
    for (auto& [id, peer] : followers()) peer.InheritKeptFrom(kept_from);
  }
  self.Notify(CoreChange::kLeader);
  // Only an entry of the leader's own term commits the entries before it (Raft 5.4.2).
  Append(self, EntryType::kEmpty, Bytes());
  replicator_.BroadcastAppends(self);
}

void Leadership::End(LocalPeer& self) {
  for (ReadRounds::Read& read : rounds_.Abandon()) {
    RUTILE_SOMETIMES(true, "raft: a leader steps down while a read awaits confirmation");
    if (read.from == self.id()) CompleteRead(self, std::move(read), Index());
  }
  for (ReadRounds::Read& read : std::exchange(early_reads_, {})) {
    if (read.from == self.id()) CompleteRead(self, std::move(read), Index());
  }
}

bool Leadership::IsIdle(const LocalPeer& self) const {
  return !NeedsHeartbeats() && early_reads_.empty() && !membership_unsettled_ &&
         !self.configuration().IsJoint() && preferred_priority_ <= self.options().priority;
}

// --- Proposals and replication.

bool Leadership::IsBusy(const LocalPeer& self) const {
  return uncommitted_bytes_ >= self.options().max_uncommitted_bytes || self.IsBacklogged();
}

std::optional<ProposeError> Leadership::CheckProposal(const LocalPeer& self) const {
  if (transfer_.active()) return ProposeError::kTransferring;
  if (IsBusy(self)) return ProposeError::kBusy;
  return std::nullopt;
}

void Leadership::Propose(LocalPeer& self, std::span<Bytes> payloads) {
  for (Bytes& payload : payloads) Append(self, EntryType::kNormal, std::move(payload));
  // The entries are sent before the leader's disk has them, because that disk counts like any other
  // voter's (Raft 10.2.1).
  replicator_.BroadcastAppends(self);
}

void Leadership::HandleAppendReply(LocalPeer& self, const Message& message) {
  Progress* peer = followers().Find(message.from);
  if (peer == nullptr) return;
  peer->set_active(true);
  peer->RecordReportedState(message.applied, message.room);
  if (message.rejected) {
    const Index agreement = AgreementWith(self.tail(), message.hint);
    if (message.impaired) {
      // The follower's disk has lost entries, which is the only case in which a match decreases.
      peer->OnEntriesLost(std::min(agreement, message.hint.index));
      NotifyProgress(self, message.from, *peer);
    }
    RUTILE_SOMETIMES(message.match <= peer->match(), "raft: a stale append rejection arrives");
    if (!peer->OnRejected(message.match, agreement)) return;
  } else {
    // No follower can have more of this log than its leader.
    if (message.match > self.tail().last().index) return;
    peer->OnAccepted(message.match, self.tail().base().index);
    NotifyProgress(self, message.from, *peer);
    MaybeCommit(self);
    replicator_.SendToWitnesses(self);
    // The entries that the follower has just acknowledged may already be committed.
    if (self.options().announce_commit) replicator_.AnnounceCommit(self, message.from, *peer);
  }
  replicator_.SendAppends(self, message.from, *peer);
  NotifyProgress(self, message.from, *peer);
  MaybeSendTimeoutNow(self);
}

void Leadership::OnDurable(LocalPeer& self) {
  self.Notify(CoreChange::kOwnDurable);
  MaybeCommit(self);
  replicator_.SendToWitnesses(self);
}

void Leadership::MaybeCommit(LocalPeer& self) {
  LogTail& tail = self.tail();
  const Index reached = followers().QuorumMatch(self);
  RUTILE_SOMETIMES(reached > tail.durable(), "raft: committed before the leader's disk has it");
  if (reached <= tail.committed()) return;
  // An entry of an older term can be on a majority and still be replaced (Raft 5.4.2).
  if (!tail.Contains({self.term(), reached})) {
    RUTILE_SOMETIMES(true, "raft: a quorum has entries of an older term only");
    return;
  }
  const bool first = !self.HasCommittedInTerm();
  uncommitted_bytes_ -= tail.BytesBetween(tail.committed(), reached);
  tail.CommitTo(reached);
  self.Notify(CoreChange::kCommitted);
  if (self.options().announce_commit) {
    for (auto& [to, peer] : followers()) replicator_.AnnounceCommit(self, to, peer);
  }
  if (!first) return;
  // The commit index now covers all that earlier leaders committed, so reads can use it.
  for (ReadRounds::Read& read : std::exchange(early_reads_, {})) AddRead(self, std::move(read));
  if (rounds_.WantsRound()) SendHeartbeat(self);
}

// --- Membership.

Result<Configuration> Leadership::CheckChange(const LocalPeer& self,
                                              const ConfigurationChange& change) const {
  if (transfer_.active()) return Status(Code::kUnavailable, "leadership is being handed over");
  if (!self.HasCommittedInTerm()) {
    return Status(Code::kUnavailable, "no entry of this leader's term is committed yet");
  }
  // Raft only needs the previous change to be committed. But the host's state machine prepares the
  // next change from the result of the previous one.
  const LogId since = self.configurations().since();
  if (since.index > self.tail().applied()) {
    return Status(Code::kUnavailable,
                  "the change at " + rutile::ToString(since) + " is not applied yet");
  }
  if (IsBusy(self)) {
    return Status(Code::kResourceExhausted,
                  "too many proposals are waiting to be committed or applied");
  }
  return Apply(self.configuration(), change);
}

void Leadership::AppendConfiguration(LocalPeer& self, const Configuration& next,
                                     std::string_view context) {
  Append(self, EntryType::kConfig, EncodeConfiguration(next, context));
  self.AdoptConfiguration(next);
  OnConfigurationChanged(self);
  self.Notify(CoreChange::kOwnConfiguration);
  replicator_.BroadcastAppends(self);
  // A smaller quorum may already have the entries and have acknowledged the rounds.
  MaybeCommit(self);
  ConfirmRounds(self);
}

void Leadership::OnConfigurationChanged(const LocalPeer& self) {
  followers().Sync(self);
  const Configuration& current = self.configuration();
  membership_unsettled_ = current.auto_leave || !current.IsVoter(self.id());
}

bool Leadership::SettleMembership(LocalPeer& self) {
  if (!self.HasCommittedInTerm()) return true;
  const Configuration& current = self.configuration();
  const LogId since = self.configurations().since();
  if (current.auto_leave) {
    if (!transfer_.active() && since.index <= self.tail().applied()) {
      AppendConfiguration(self, LeaveJoint(current).value(), {});
    }
    return true;
  }
  // Until the leader's removal is committed, no other peer may be able to win (Raft 4.2.2).
  if (since.index > self.tail().committed() || current.IsVoter(self.id())) return true;
  // The followers learn of the commit, and one of them campaigns without waiting for a timeout.
  SendHeartbeat(self);
  const PeerId successor = followers().BestSuccessor(current);
  if (!successor.IsZero()) self.Send(MessageType::kTimeoutNow, successor);
  return false;
}

// --- Timers.

bool Leadership::TickQuorum(LocalPeer& self, PriorityHandover& handover) {
  if (++quorum_ticks_ < self.options().election_ticks) return true;
  quorum_ticks_ = 0;
  if (!followers().HasActiveQuorum(self)) {
    RUTILE_SOMETIMES(true, "raft: a leader steps down after losing its quorum");
    return false;
  }
  preferred_priority_ = followers().HighestActivePriority(self.configuration());
  // The handover must not wait for a commit in this term. A leader with damaged data can send no
  // snapshot, so it never commits if its quorum needs one.
  if (preferred_priority_ > self.options().priority && !transfer_.active()) {
    const PeerId target = handover.PickTarget(self, followers(), preferred_priority_);
    if (!target.IsZero()) TransferTo(self, target);
  }
  replicator_.OnQuorumCheck(self);
  catch_up_index_ = self.tail().committed();
  followers().BeginCheckInterval(self.tail());
  return true;
}

bool Leadership::TickHeartbeat(const LocalPeer& self) {
  if (++heartbeat_ticks_ < self.options().heartbeat_ticks) return false;
  heartbeat_ticks_ = 0;
  return true;
}

void Leadership::TickTransfer(LocalPeer& self) {
  if (!transfer_.Tick(self.options().election_ticks)) return;
  rounds_.ForgetLease();
  self.effects().state_changed = true;
}

void Leadership::OnWake() {
  quorum_ticks_ = 0;
  replicator_.CancelHibernationRequest();
}

// --- Heartbeats and reads.

void Leadership::SendPeriodicHeartbeat(LocalPeer& self, const PeerIds* hibernate) {
  heartbeat_ticks_ = 0;
  StartRound(self, /*periodic=*/true, hibernate);
}

void Leadership::StartRound(LocalPeer& self, bool periodic, const PeerIds* hibernate) {
  replicator_.BroadcastHeartbeat(self, {.round = rounds_.Start(self.now()),
                                        .periodic = periodic,
                                        .preferred_priority = preferred_priority_,
                                        .hibernate = hibernate});
  ConfirmRounds(self);  // A sole voter needs no replies.
}

bool Leadership::HandleHeartbeatReply(LocalPeer& self, const Message& message) {
  Progress* peer = followers().Find(message.from);
  if (peer == nullptr || message.round > rounds_.sent()) return false;
  peer->set_active(true);
  RUTILE_SOMETIMES(message.round < peer->acked_round(),
                   "raft: a heartbeat reply arrives out of order");
  peer->OnRoundAcked(message.round);
  peer->set_priority(message.priority);
  peer->RecordReportedState(message.applied, message.room);
  // The reply still confirms reads, but no round sent so far may start a lease.
  if (message.rejected) rounds_.ForgetLease();
  ConfirmRounds(self);
  // A reply to any round since the first periodic one triggers the retransmission. On a slow link,
  // no reply would ever be for the newest round.
  if (!peer->retransmit_round().IsZero() && message.round >= peer->retransmit_round()) {
    replicator_.Retransmit(self, message.from, *peer, message.impaired);
  }
  MaybeSendTimeoutNow(self);
  // A follower that wakes by itself withdraws its agreement with a reply that has no round.
  const bool agrees = message.quiet && replicator_.IsHibernationRound(message.round);
  if (agrees || !message.quiet) peer->set_agreed_to_hibernate(agrees);
  return agrees;
}

void Leadership::ConfirmRounds(LocalPeer& self) {
  for (ReadRounds::Read& read : rounds_.Confirm(followers().QuorumRound(self, rounds_.sent()))) {
    const Index index = read.index;
    CompleteRead(self, std::move(read), index);
  }
  if (rounds_.WantsRound()) SendHeartbeat(self);
}

void Leadership::Read(LocalPeer& self, ReadRounds::Read read) {
  AddRead(self, std::move(read));
  if (rounds_.WantsRound()) SendHeartbeat(self);
}

void Leadership::AddRead(LocalPeer& self, ReadRounds::Read read) {
  if (!self.HasCommittedInTerm()) {
    // The leader does not know yet what was committed before its term.
    RUTILE_SOMETIMES(true, "raft: a read arrives before the first commit of the term");
    early_reads_.push_back(std::move(read));
    return;
  }
  const std::optional<Instant> until = LeaseUntil(self);
  if (until && self.now() < *until) {
    return CompleteRead(self, std::move(read), self.tail().committed());
  }
  RUTILE_SOMETIMES(read.from != self.id(), "raft: a follower's read waits for a round");
  read.index = self.tail().committed();
  rounds_.Add(std::move(read));
}

std::optional<Instant> Leadership::LeaseUntil(const LocalPeer& self) const {
  const bool lease_allowed = self.HasCommittedInTerm() && !transfer_.forbids_lease();
  const std::optional<Instant> start = rounds_.lease_start();
  if (!lease_allowed || !start || self.options().lease <= Duration::zero()) return std::nullopt;
  return *start + self.options().lease;
}

// --- Transfer.

void Leadership::TransferTo(LocalPeer& self, PeerId to) {
  Progress* peer = followers().Find(to);
  if (peer == nullptr || !MayLead(self.configuration(), to) || transfer_.target() == to) return;
  transfer_.Begin(to);
  rounds_.ForgetLease();
  self.effects().state_changed = true;
  replicator_.SendAppends(self, to, *peer);
  MaybeSendTimeoutNow(self);
}

void Leadership::MaybeSendTimeoutNow(LocalPeer& self) {
  if (!transfer_.active()) return;
  const Progress* peer = followers().Find(transfer_.target());
  if (peer != nullptr && transfer_.TakeTimeoutNow(*peer, self.tail())) {
    self.Send(MessageType::kTimeoutNow, transfer_.target());
  }
}

}  // namespace rutile::raft
