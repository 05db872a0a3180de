#pragma once

#include <optional>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "placement/cluster/membership.h"
#include "placement/group/raft_group.h"

namespace rutile::placement {

// Knows which node leads placement, and confirms this node's leadership before it serves a request
// from leader-local state, such as a timestamp or an etcd lease.
//
// Confirmation uses the Raft leader lease while that is valid, and a ReadIndex round otherwise.
//
// Thread-safe. It has no state of its own.
class Leadership {
 public:
  struct Confirmation {
    Term term = {};
    // The end of the leader lease. It is absent if a ReadIndex round confirmed the leadership.
    std::optional<Instant> lease_until = {};
  };

  // The references must outlive the object.
  Leadership(RaftGroup& group, const Membership& membership, const Clock& clock)
      : group_(group), membership_(membership), clock_(clock) {}

  // Returns the leader, as far as this node knows.
  std::optional<Member> Leader() const;

  // Succeeds if no other node was the leader at the time of the call, and this node has applied
  // everything that earlier leaders committed. Otherwise it fails with kUnavailable.
  void Confirm(UniqueFunction<void(Result<Confirmation>)> done) const;

  // Returns the error for a request that only the leader serves, with the leader's name if it is
  // known. The words "not leader" in it make PD clients look for another member.
  Status NotLeader() const;

  // Translates an error of the Raft group into the error for a client.
  Status ToStatus(const store::RegionError& error) const;

 private:
  RaftGroup& group_;
  const Membership& membership_;
  const Clock& clock_;
};

}  // namespace rutile::placement
