// Changes of role, and elections: Raft 5.2 and 5.4.1, pre-vote (9.6), and the refusal of votes that
// protects a leader's lease (6.4.1).

#include <memory>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "raft/core/core.h"

namespace rutile::raft {
namespace {

bool IsSoleVoter(const Configuration& configuration, PeerId peer) {
  return !configuration.IsJoint() && configuration.voters.size() == 1 &&
         configuration.voters.front() == peer;
}

// Returns whether a log that ends at `last` is at least as up to date as that of `voter`. The
// entries that an impaired voter has lost still count, because it may have acknowledged them.
bool IsUpToDate(LogId last, const LocalPeer& voter) {
  const Rare<LogId>& lost = voter.hard_state().impaired_until;
  return last >= voter.tail().last() && (!lost || last >= *lost);
}

}  // namespace

// --- Roles.

void Raft::Core::ChangeRole(Role role, PeerId leader) {
  if (leadership_) {
    leader_kept_from_ = KeptFrom();
    timer_.set_preferred_priority(leadership_->preferred_priority());
    leadership_->End(self_);
    leadership_.reset();
  }
  if (leader != self_.leader()) FailReads(forwarded_reads_.Abandon());
  votes_.reset();
  self_.SetRole(role, leader);
}

void Raft::Core::BecomeFollower(Term term, PeerId leader) {
  RUTILE_CHECK(term >= self_.term(), DebugString());
  ChangeRole(Role::kFollower, leader);
  if (term > self_.term()) self_.EnterTerm(term, PeerId());
  hibernation_.Wake(self_.options());
  timer_.Reset(self_.options());
  self_.Notify(CoreChange::kFollower);
}

void Raft::Core::BecomePreCandidate() {
  RUTILE_CHECK(!leadership_, DebugString());
  ChangeRole(Role::kPreCandidate, PeerId());
  votes_ = std::make_unique<VoteTracker>(VoteTracker::Kind::kPreVote);
  timer_.Reset(self_.options());
  self_.Notify(CoreChange::kPreCandidate);
  for (PeerId peer : self_.configuration().Members()) {
    if (peer == self_.id() || !self_.configuration().IsVoter(peer)) continue;
    // A pre-vote changes no state that a crash could lose, so it does not wait for the disk.
    Message& message = self_.Send(MessageType::kPreVote, peer);
    message.term = self_.term().Next();
    message.last_log = self_.tail().last();
    message.priority = self_.options().priority;
  }
  RecordVote(self_.id(), true);
}

void Raft::Core::BecomeCandidate(bool transfer) {
  RUTILE_CHECK(!leadership_, DebugString());
  // A forced campaign stays forced when it is restarted.
  const bool forced = votes_ && votes_->kind() == VoteTracker::Kind::kForced;
  ChangeRole(Role::kCandidate, PeerId());
  self_.EnterTerm(self_.term().Next(), self_.id());
  votes_ = std::make_unique<VoteTracker>(forced ? VoteTracker::Kind::kForced
                                                : VoteTracker::Kind::kElection);
  timer_.Reset(self_.options());
  self_.Notify(CoreChange::kCandidate);
  // A vote request promises that the candidate votes for no other peer in this term.
  for (PeerId peer : self_.configuration().Members()) {
    if (peer == self_.id() || !self_.configuration().IsVoter(peer)) continue;
    Message message = self_.MakeMessage(MessageType::kVote, peer);
    message.last_log = self_.tail().last();
    message.transfer = transfer;
    self_.Promise(std::move(message));
  }
}

void Raft::Core::BecomeLeader() {
  RUTILE_CHECK(self_.role() == Role::kCandidate && !votes_->own_vote_pending(), DebugString());
  ChangeRole(Role::kLeader, self_.id());
  timer_.OnElected();
  hibernation_.OnElected(self_.options());
  leadership_ = std::make_unique<Leadership>();
  leadership_->Begin(self_, leader_kept_from_);
}

void Raft::Core::Poison(std::string why) {
  if (poisoned()) return;
  ChangeRole(Role::kFollower, PeerId());
  self_.DropPromises();
  hibernation_.Wake(self_.options());
  poisoned_ = std::move(why) + ": " + DebugString();
}

// --- Starting a campaign.

// A peer that loses its vote through an entry that may be uncommitted still campaigns (Raft 4.2.2).
// It may be the only one with that entry, and then no other peer can win. Its own vote does not
// count, and it steps down once it has committed the entry.
//
// A learner campaigns when the group is stuck. A dead leader may have left the newest log on the
// learner, and an uncommitted configuration may oblige the voters to win the learner's vote.
bool Raft::Core::MayCampaign() const {
  if (self_.options().witness || self_.impaired()) return false;
  if (timer_.IsGroupStuck(self_.options()) && !self_.configuration().voters.empty()) return true;
  return self_.configurations().MayBeVoter(self_.id(), self_.tail().committed());
}

bool Raft::Core::RefusesVotes() const { return leadership_ || timer_.RefusesVotes(self_.now()); }

void Raft::Core::TickElection() {
  if (!timer_.Tick(self_.options()) || !MayCampaign()) return;
  if (IsSoleVoter(self_.configuration(), self_.id())) {
    // A sole voter needs no timeout. But until this configuration is committed, the leader that it
    // removes may still serve reads under a lease that depends on this peer.
    const bool settled = self_.configurations().since().index <= self_.tail().committed();
    const bool may_start_now = settled || !RefusesVotes();
    // As a candidate it is only waiting for its disk.
    if (self_.role() != Role::kCandidate && may_start_now) BecomeCandidate(/*transfer=*/false);
    return;
  }
  if (timer_.HasExpired(self_.options(), self_.now())) BecomePreCandidate();
}

Effects Raft::Core::Campaign(Instant now) {
  return Run(now, {.kind = CoreInput::Kind::kCampaign}, [this] {
    if (!leadership_ && MayCampaign()) BecomeCandidate(/*transfer=*/false);
  });
}

Effects Raft::Core::ExpireElectionTimer(Instant now) {
  return Run(now, {.kind = CoreInput::Kind::kTick}, [this] {
    if (self_.role() != Role::kFollower || hibernation_.hibernating()) return;
    if (MayCampaign() && !RefusesVotes() && !timer_.Defers(self_.options())) BecomePreCandidate();
  });
}

Effects Raft::Core::ForceLeader(Instant now, std::span<Bytes> first_entries) {
  return Run(now, {.kind = CoreInput::Kind::kCampaign}, [&] {
    // A learner does not campaign, so it may still record a leader that it has not heard from for a
    // long time.
    const bool has_leader =
        !self_.leader().IsZero() && (RefusesVotes() || timer_.IsRecent(self_.options()));
    if (has_leader || self_.options().witness) return;
    // No peer is left that could restore the entries that the disk has lost.
    self_.ForgetImpairment();
    hibernation_.Wake(self_.options());
    BecomeCandidate(/*transfer=*/false);
    *votes_ = VoteTracker(VoteTracker::Kind::kForced);
    for (Bytes& payload : first_entries) {
      self_.tail().AppendOwn(self_.term(), EntryType::kNormal, std::move(payload));
    }
  });
}

void Raft::Core::HandleTimeoutNow(const Message& message) {
  const bool from_leader = message.from == self_.leader();
  RUTILE_SOMETIMES(!from_leader, "raft: TimeoutNow arrives from a former leader");
  if (self_.role() != Role::kFollower || !from_leader) return;
  if (MayCampaign()) BecomeCandidate(/*transfer=*/true);
}

// --- Voting.

// Returns whether this peer has a higher priority than the candidate and could win in its place.
bool Raft::Core::Outranks(const Message& candidate) const {
  const bool may_start = self_.role() == Role::kFollower || self_.role() == Role::kPreCandidate;
  const bool outranks = may_start && candidate.priority < self_.options().priority &&
                        timer_.HonorsPriorities(self_.options()) && MayCampaign() &&
                        self_.tail().last() >= candidate.last_log;
  RUTILE_SOMETIMES(outranks, "raft: a pre-vote is rejected because of its lower priority");
  return outranks;
}

void Raft::Core::HandlePreVote(const Message& message) {
  RUTILE_SOMETIMES(RefusesVotes(), "raft: a pre-vote is ignored during the leader's lease");
  if (RefusesVotes()) return;
  if (RUTILE_BUGGIFY("buggify raft: a pre-vote is not answered")) return;
  const bool outranked = Outranks(message);
  const bool up_to_date = IsUpToDate(message.last_log, self_);
  const bool granted = !outranked && message.term > self_.term() && up_to_date;
  Message reply = self_.MakeMessage(MessageType::kPreVoteReply, message.from);
  reply.granted = granted;
  reply.rejected = outranked;
  // A rejection carries this peer's term, and a grant the requested term. Neither is binding.
  if (granted) reply.term = message.term;
  self_.Promise(std::move(reply));
  if (outranked && self_.role() == Role::kFollower) BecomePreCandidate();
}

void Raft::Core::HandlePreVoteReply(const Message& message) {
  if (self_.role() != Role::kPreCandidate) return;
  // A voter of higher priority is campaigning, so this peer yields even if it could win.
  if (message.rejected && timer_.HonorsPriorities(self_.options())) {
    return BecomeFollower(self_.term(), PeerId());
  }
  RecordVote(message.from, message.granted);
}

// The candidate may have a newer configuration, so neither it nor this peer needs to be a voter in
// the one that is known here (Raft 4.1).
void Raft::Core::HandleVote(const Message& message) {
  const PeerId vote = self_.hard_state().vote;
  const bool can_vote = vote == message.from || (vote.IsZero() && self_.leader().IsZero());
  const bool granted = can_vote && IsUpToDate(message.last_log, self_);
  RUTILE_SOMETIMES(can_vote && !granted, "raft: a candidate's log is behind");
  RUTILE_SOMETIMES(granted && self_.impaired(), "raft: an impaired peer votes");
  RUTILE_SOMETIMES(!can_vote && !vote.IsZero(), "raft: a peer has already voted in this term");
  if (granted) {
    self_.Vote(message.from);
    timer_.Reset(self_.options());
  }
  // Candidates may split the vote. Only the best one retries soon, and so campaigns alone.
  if (self_.role() == Role::kCandidate) {
    votes_->RecordRival(std::pair(message.last_log, message.from) >
                        std::pair(self_.tail().last(), self_.id()));
    votes_->IsBestOfRivals() ? timer_.Hasten(self_.options()) : timer_.Reset(self_.options());
  }
  Message reply = self_.MakeMessage(MessageType::kVoteReply, message.from);
  reply.granted = granted;
  self_.Promise(std::move(reply));
}

void Raft::Core::HandleVoteReply(const Message& message) {
  if (self_.role() == Role::kCandidate) RecordVote(message.from, message.granted);
}

void Raft::Core::RecordVote(PeerId from, bool granted) {
  votes_->Record(from, granted);
  const VoteResult result = votes_->Tally(self_.configuration());
  RUTILE_SOMETIMES(result == VoteResult::kLost, "raft: an election is lost");
  if (result == VoteResult::kLost) {
    // All rivals may have lost too.
    const bool retries_soon = votes_->IsBestOfRivals();
    BecomeFollower(self_.term(), PeerId());
    if (retries_soon) timer_.Hasten(self_.options());
    return;
  }
  if (result == VoteResult::kPending) return;
  switch (votes_->kind()) {
    case VoteTracker::Kind::kPreVote: return BecomeCandidate(/*transfer=*/false);
    case VoteTracker::Kind::kElection: return BecomeLeader();
    case VoteTracker::Kind::kForced:
      BecomeLeader();
      // The entry takes effect immediately, so the leader's own disk is enough to commit it.
      return leadership_->AppendConfiguration(self_, {.voters = {self_.id()}}, {});
  }
}

}  // namespace rutile::raft
