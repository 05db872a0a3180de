#pragma once

#include <cstdint>

#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "env/env.h"
#include "placement/etcd/lease_clock.h"
#include "placement/group/leader_relay.h"
#include "placement/group/leadership.h"
#include "placement/group/raft_group.h"

namespace rutile::placement {

// Renews and expires the leases of the etcd API, like etcd's lessor.
//
// Granting and revoking a lease are replicated commands, but its deadline exists only in the
// leader's memory. Other members therefore forward their requests to the leader, and a new leader
// gives every lease its full TTL again.
//
// Thread-safe. Callbacks run without a lock held.
class Lessor {
 public:
  // Receives a number of seconds, which is zero if the lease does not exist or is being revoked.
  // Errors are those of Proposer::Execute().
  using Done = UniqueFunction<void(Result<std::int64_t>)>;

  // The references must outlive the object.
  Lessor(RaftGroup& group, const Leadership& leadership, LeaderRelay& relay, const Clock& clock)
      : group_(group), leadership_(leadership), relay_(relay), clock_(clock) {}

  // Restarts the TTL of a lease and passes it to `done`.
  void RenewLease(std::int64_t id, Done done);

  // Passes the remaining time of a lease to `done`, rounded up.
  void GetLeaseTime(std::int64_t id, Done done);

  // The leader's side of the two calls above: answers a request that the relay has delivered.
  void Serve(const LeaderRequest& request, LeaderRelay::Done done);

  // Proposes to revoke the leases that have expired, if this node is the leader. The owner calls it
  // periodically.
  void RevokeExpired();

 private:
  void ForwardToLeader(LeaderRequest::Kind kind, std::int64_t id, Done done);

  RaftGroup& group_;
  const Leadership& leadership_;
  LeaderRelay& relay_;
  const Clock& clock_;

  Mutex mutex_;
  LeaseClock deadlines_ GUARDED_BY(mutex_);
  // True while a revocation is in flight. There is at most one.
  bool is_revoking_ GUARDED_BY(mutex_) = false;
};

}  // namespace rutile::placement
