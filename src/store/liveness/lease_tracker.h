#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "base/ids.h"
#include "base/time.h"
#include "raft/raft.h"
#include "store/liveness/lease_promise.h"
#include "store/liveness/store_heartbeat.h"
#include "store/options.h"
#include "store/region/region.h"

namespace rutile::store {

// Tracks the lease promise that a replica has given as a follower, and those it holds as a leader.
//
// A follower attaches a promise to its heartbeat replies: it will not vote while its store supports
// the leader's store in the current epoch. With promises from a quorum, store heartbeats extend the
// lease, and the region needs no heartbeats of its own. This class keeps the Raft core's
// SetLeasePromised() and SetLeaseQuorum() in step with the promises. docs/internals/leases.md has
// the proof of safety.
//
// Not thread-safe: owned by Replica and used on its executor.
class LeaseTracker {
 public:
  // --- As a follower.

  // Gives a promise if `message` is a heartbeat reply to the current leader. Returns the epoch to
  // send with the message, or zero if it carries no promise.
  std::uint64_t Promise(const raft::Message& message, const Peer& to, const Region& region,
                        StoreLiveness& liveness, raft::Raft& raft);
  // Drops the promise if its epoch no longer binds this store, or a later term has a leader.
  void ReleaseIfExpired(Instant now, raft::Raft& raft);
  // Drops the promise if it was given in `term`, which the leader's store has declared over.
  void OnTermOver(Term term, raft::Raft& raft);
  // Drops the promise if the candidate is the former leader itself. Returns true if the promise
  // blocks the vote, in which case the leader's store should be asked whether it is still needed.
  bool OnVoteRequest(const raft::Message& request, raft::Raft& raft);
  // Returns true if the leader has been silent for so long that the follower should ask the
  // leader's store whether the promise is still needed.
  bool PollQuery(Instant now, Instant leader_contact, const ReplicaOptions& options);
  const std::optional<LeasePromise>& promise() const { return promise_; }

  // --- As a leader.

  // Discards the collected promises when leadership, the term or the configuration has changed.
  void ResetIfOutdated(const ReplicaOptions& options, raft::Raft& raft);
  // Records the promise that came with `message`. Returns true if it is new.
  bool OnPromise(StoreId from, const raft::Message& message, std::uint64_t epoch,
                 StoreLiveness& liveness, const raft::Raft& raft);
  // Tells the core whether it may omit heartbeats: every member on a live store has a confirmed
  // promise, they form a quorum, and the configuration is applied.
  void UpdateLeaseQuorum(Instant now, const Region& region, const StoreLiveness& liveness,
                         const ReplicaOptions& options, raft::Raft& raft) const;
  const std::shared_ptr<const LeaseQuorum>& quorum() const { return quorum_; }

 private:
  void Release(raft::Raft& raft);

  // While it is set, the core neither votes nor campaigns. Invariant: promise_->term <=
  // raft.term().
  std::optional<LeasePromise> promise_;
  Instant queried_at_ = {};  // When PollQuery() last returned true.
  // Null unless the replica leads. Readers on other threads share it, so it is copied on write.
  std::shared_ptr<const LeaseQuorum> quorum_;
  LogId quorum_since_ = {};  // The term of `quorum_`, and the index of its configuration entry.
};

}  // namespace rutile::store
