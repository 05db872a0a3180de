#pragma once

#include <cstdint>

#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "placement/cluster/membership.h"
#include "placement/cluster/store_tracker.h"
#include "placement/group/proposer.h"
#include "placement/group/raft_group.h"

namespace rutile::placement {

// Raises the cluster version (see cluster_version.h) to the highest one that all stores support,
// either in the background or for an operation that needs it.
//
// Thread-safe.
class VersionRaiser {
 public:
  // The references must outlive the object.
  VersionRaiser(const RaftGroup& group, const Membership& membership, const StoreTracker& stores,
                Proposer& proposer, const Clock& clock)
      : group_(group),
        membership_(membership),
        stores_(stores),
        proposer_(proposer),
        clock_(clock),
        started_(clock.Now()) {}

  // Ensures that the cluster has at least `version`. Fails with kFailedPrecondition if a node does
  // not support it, and otherwise like Proposer::Execute().
  void ReachVersion(std::uint64_t version, UniqueFunction<void(Status)> done);

  // Proposes a higher version if this node is the leader and all stores support one. The owner
  // calls it periodically.
  void RaiseIfAgreed();

 private:
  const RaftGroup& group_;
  const Membership& membership_;
  const StoreTracker& stores_;
  Proposer& proposer_;
  const Clock& clock_;
  const Instant started_;
};

}  // namespace rutile::placement
