#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <utility>

#include "base/small_vector.h"
#include "base/status.h"
#include "raft/conf_change.h"
#include "raft/leader/leader_transfer.h"
#include "raft/leader/priority_handover.h"
#include "raft/leader/read_rounds.h"
#include "raft/leader/replicator.h"
#include "raft/state/local_peer.h"

namespace rutile::raft {

// Implements the leader role for one term: it appends proposals, commits them, checks the quorum,
// confirms reads, changes the membership and transfers leadership.
//
// The object is created when the peer is elected and destroyed when it steps down. Nothing in it
// can leak into a later term, and followers do not pay for its memory. It never changes the role
// itself; a method that finds that the peer must step down reports that in its result.
//
// Not thread-safe: owned by Raft::Core, which passes its LocalPeer to every method.
class Leadership {
 public:
  // Begins the term by appending and sending an empty entry. `kept_from` is Raft::KeptFrom() as the
  // previous leader last reported it.
  void Begin(LocalPeer& self, Index kept_from);
  // Fails the peer's own pending reads. Followers notice the new term or time out by themselves.
  void End(LocalPeer& self);

  Replicator& replicator() { return replicator_; }
  const Replicator& replicator() const { return replicator_; }
  ProgressTracker& followers() { return replicator_.followers(); }
  const ProgressTracker& followers() const { return replicator_.followers(); }
  Index catch_up_index() const { return catch_up_index_; }
  std::int32_t preferred_priority() const { return preferred_priority_; }
  // Returns whether a transfer or a read depends on heartbeat replies.
  bool NeedsHeartbeats() const { return transfer_.active() || rounds_.HasWaiting(); }
  // Returns whether no read, transfer, priority handover or membership change is pending.
  bool IsIdle(const LocalPeer& self) const;

  // --- Proposals and replication.

  // Returns the reason why proposals are currently rejected, or nullopt if they are accepted.
  std::optional<ProposeError> CheckProposal(const LocalPeer& self) const;
  void Propose(LocalPeer& self, std::span<Bytes> payloads);
  void HandleAppendReply(LocalPeer& self, const Message& message);
  // Call this when the leader's own durable index has advanced.
  void OnDurable(LocalPeer& self);

  // --- Membership (Raft 4).

  // Returns the configuration that `change` would produce, or the reason why it is rejected.
  Result<Configuration> CheckChange(const LocalPeer& self, const ConfigurationChange& change) const;
  // Appends `next`, which takes effect immediately and may let the leader commit more.
  void AppendConfiguration(LocalPeer& self, const Configuration& next, std::string_view context);
  // Returns whether the configuration requires SettleMembership() to act, now or later.
  bool membership_unsettled() const { return membership_unsettled_; }
  // Leaves a joint configuration, or transfers leadership if the leader is no longer a voter. Both
  // follow from the log alone, so any later leader continues them. Returns false if the peer must
  // step down.
  [[nodiscard]] bool SettleMembership(LocalPeer& self);

  // --- Timers. Each tick calls these three in order.

  // Checks the quorum once per election timeout (Raft 9.6). Returns false if the peer must step
  // down, because its clients would wait in vain and its followers would refuse to elect another.
  [[nodiscard]] bool TickQuorum(LocalPeer& self, PriorityHandover& handover);
  // Returns whether a periodic heartbeat is due.
  [[nodiscard]] bool TickHeartbeat(const LocalPeer& self);
  void TickTransfer(LocalPeer& self);
  // Restarts the quorum check after hibernation, during which no follower had to reply.
  void OnWake();

  // --- Heartbeats and reads (Raft 6.4).

  // Starts a round without postponing the periodic one, which alone triggers retransmissions.
  void SendHeartbeat(LocalPeer& self) { StartRound(self, /*periodic=*/false, nullptr); }
  // Starts a periodic round. If `hibernate` is set, the round asks those followers to hibernate.
  void SendPeriodicHeartbeat(LocalPeer& self, const PeerIds* hibernate = nullptr);
  // Returns true if the sender has agreed to the current request to hibernate.
  bool HandleHeartbeatReply(LocalPeer& self, const Message& message);
  // Completes the read immediately under the lease, or after a quorum has acknowledged the next
  // round.
  void Read(LocalPeer& self, ReadRounds::Read read);
  std::optional<Instant> LeaseUntil(const LocalPeer& self) const;

  // --- Transfer (Raft 3.10).

  // Does nothing if `to` may not lead or is already the target.
  void TransferTo(LocalPeer& self, PeerId to);

 private:
  bool IsBusy(const LocalPeer& self) const;
  void Append(LocalPeer& self, EntryType type, Bytes&& payload) {
    uncommitted_bytes_ += Entry::kOverheadBytes + payload.size();
    self.tail().AppendOwn(self.term(), type, std::move(payload));
    self.Notify(CoreChange::kOwnEntry);
  }
  void MaybeCommit(LocalPeer& self);
  void OnConfigurationChanged(const LocalPeer& self);
  void StartRound(LocalPeer& self, bool periodic, const PeerIds* hibernate);
  void ConfirmRounds(LocalPeer& self);
  void AddRead(LocalPeer& self, ReadRounds::Read read);
  void MaybeSendTimeoutNow(LocalPeer& self);

  Replicator replicator_;
  ReadRounds rounds_;
  // Reads that arrived before the first commit of the term. Empty after that commit.
  SmallVector<ReadRounds::Read, 0> early_reads_ = {};
  LeaderTransfer transfer_;
  // Invariant: equals the size of the entries in (committed, last].
  std::size_t uncommitted_bytes_ = 0;
  // The commit index at the last quorum check, or at the election. A follower that reaches it
  // before the next check is keeping up (Raft 4.2.1).
  Index catch_up_index_ = {};
  int quorum_ticks_ = 0;     // Counts from the last quorum check.
  int heartbeat_ticks_ = 0;  // Counts from the last periodic heartbeat.
  // The highest priority of a possible successor at the last quorum check. Heartbeats carry it.
  std::int32_t preferred_priority_ = kNoPriority;
  // The configuration must be left automatically, or the leader is not a voter in it.
  bool membership_unsettled_ = false;
};

}  // namespace rutile::raft
