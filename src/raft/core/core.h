#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "raft/core/election_timer.h"
#include "raft/core/forwarded_reads.h"
#include "raft/core/hibernation.h"
#include "raft/core/vote_tracker.h"
#include "raft/leader/leadership.h"
#include "raft/leader/priority_handover.h"
#include "raft/observer.h"
#include "raft/raft.h"
#include "raft/state/local_peer.h"

namespace rutile::raft {

// The implementation of Raft, which documents the public methods. It moves the peer between roles
// and routes each input to the component that owns the affected state:
//
//   LocalPeer       the log, the hard state and the configurations, in every role
//   ElectionTimer   when to campaign and when to refuse votes
//   VoteTracker     the votes of a campaign; exists only on a candidate or pre-candidate
//   Leadership      replication, commits, reads and transfers; exists only on a leader
//   Hibernation     when ticks and heartbeats can stop
//
// Every input is one change of state, framed by Run(). The rules of the log path
// (docs/internals/log-path.md) are enforced in these places:
//
//   1, 2  LocalPeer has the only LogTail, which holds all entries and cursors.
//   3     HandleAppend() truncates, appends and commits. LocalPeer::Flush() then dispatches.
//   4     LogTail shares immutable entries. Replicator::OnColdRead() checks (index, term).
//   5     LocalPeer::OnDurable() ignores what was truncated after the write was issued.
//   6     Votes and acknowledgements go through LocalPeer::Promise() and wait in DurableState.
//   7     LogTail::DispatchLimit() computes what may be applied before it is durable.
//   8     LogTail::Recover() and LocalPeer::InstallSnapshot() both reset the tail.
//
// Not thread-safe: used on the executor of its Raft.
class Raft::Core {
 public:
  Core(const Options& options, Start start, Random& random, Instant now);

  Effects Tick(Instant now);
  Effects Step(Instant now, Message&& message);
  ProposeResult Propose(Instant now, std::span<Bytes> payloads);
  std::pair<Result<Proposed>, Effects> ProposeChange(Instant now,
                                                     const ConfigurationChange& change);
  Effects ReadIndex(Instant now, ReadId id, Rare<std::string> context);
  Effects Campaign(Instant now);
  Effects ExpireElectionTimer(Instant now);
  Effects ForceLeader(Instant now, std::span<Bytes> first_entries);
  Effects ForceCommit(Instant now);
  Effects BroadcastHeartbeat(Instant now);
  Effects TransferLeadership(Instant now, PeerId to);
  Effects SetPriority(Instant now, std::int32_t priority);
  Effects SetLimits(Instant now, const Limits& limits);

  Effects OnDurable(Instant now, const Mark& mark);
  Effects OnApplied(Instant now, Index index);
  Effects OnColdRead(Instant now, const ColdRead& read, LogSlice slice);
  Effects OnSnapshotSent(Instant now, PeerId to_peer, LogId id, bool sent);
  Effects OnUnreachable(Instant now, PeerId peer);
  Effects OnPeerLiveness(Instant now, PeerId peer, bool live);

  void SetLeasePromised(bool promised) { timer_.set_lease_promised(promised); }
  void SetLeaseQuorum(bool has_quorum) { hibernation_.SetLeaseQuorum(has_quorum); }
  void CompactTo(Index index) { self_.CompactTo(index); }
  std::size_t Evict(std::size_t keep_bytes) { return self_.Evict(keep_bytes); }
  std::vector<PeerId> StopKeeping(Index below);

  const LocalPeer& self() const { return self_; }
  // Returns null unless the peer leads.
  const Leadership* leadership() const { return leadership_.get(); }
  bool is_hibernated() const { return hibernation_.hibernating(); }
  bool poisoned() const { return poisoned_.has_value(); }
  std::vector<PeerStatus> Peers() const;
  Index KeptFrom() const;
  std::string DebugString() const;

 private:
  // --- The common steps of every call (core.cc).

  // Runs `work` unless the core is poisoned, and turns its changes into effects. The compiler would
  // not inline this into its only caller by itself, which would make a proposal 2 % slower.
  template <class Work>
  [[gnu::always_inline]] void Run(Instant now, const CoreInput& input, Effects& effects,
                                  Work work) {
    LocalPeer::Output output(effects);
    self_.BeginCall(now, output);
    if (!poisoned()) {
      const Options& options = self_.options();
      if (options.observer != nullptr) options.observer->OnInput(self_.View(), input);
      if (options.quiet && hibernation_.OnInput(self_, input)) WakeFor(input);
      work();
      Finish();
    }
    self_.EndCall();
  }
  template <class Work>
  Effects Run(Instant now, const CoreInput& input, Work work) {
    Effects effects;
    Run(now, input, effects, std::move(work));
    return effects;
  }
  void Finish();
  void CheckInvariants() const;

  // --- Routing of ticks and messages (core.cc).

  void TickLeader();
  // Checks the message's term and returns whether to handle the message. A higher term first makes
  // the peer a follower.
  bool AdmitTerm(const Message& message);
  void ReplyToStaleTerm(const Message& message);
  void Dispatch(Message& message);
  void HandleReadIndex(Message& message);
  void WakeFor(const CoreInput& input);
  void WakeLeader(bool send_heartbeat);
  void WakeFollower(bool leader_is_down);

  // --- Roles and elections (core_election.cc). The role, term and leader change nowhere else.

  void BecomeFollower(Term term, PeerId leader);
  void BecomePreCandidate();
  // `transfer` means that the leader asked for this campaign, so voters disregard its lease.
  void BecomeCandidate(bool transfer);
  void BecomeLeader();
  // Discards the state of the current role and enters `role`.
  void ChangeRole(Role role, PeerId leader);
  // Stops this peer permanently, because an invariant of the protocol is broken.
  void Poison(std::string why);
  bool MayCampaign() const;
  bool RefusesVotes() const;
  bool Outranks(const Message& candidate) const;
  void TickElection();
  void HandlePreVote(const Message& message);
  void HandlePreVoteReply(const Message& message);
  void HandleVote(const Message& message);
  void HandleVoteReply(const Message& message);
  void HandleTimeoutNow(const Message& message);
  void RecordVote(PeerId from, bool granted);

  // --- Following a leader (core_follower.cc).

  // Follows `from`. Returns false, and poisons the core, if the term already has another leader.
  bool AcceptLeader(PeerId from);
  void HandleAppend(Message& message);
  // Updates the configurations after the log has changed. Returns whether they changed.
  bool FollowConfigurations(const Entries& entries);
  void HandleHeartbeat(const Message& message);
  void HandleSnapshot(const Message& message);
  void HandleReadIndexReply(Message& message);
  // Completes these reads with a zero index, which tells the host to retry.
  void FailReads(const std::vector<ReadId>& ids);

  ElectionTimer timer_;
  LocalPeer self_;
  Hibernation hibernation_;
  PriorityHandover handover_;
  ForwardedReads forwarded_reads_;          // Invariant: all were sent to the current leader.
  std::unique_ptr<VoteTracker> votes_;      // Invariant: set exactly while the peer campaigns.
  std::unique_ptr<Leadership> leadership_;  // Invariant: set exactly while the peer leads.
  // KeptFrom() as the last leader reported it. The next leader inherits it.
  Index leader_kept_from_ = {};
  Rare<std::string> poisoned_ = {};  // The reason why the core has stopped, if it has.
};

}  // namespace rutile::raft
