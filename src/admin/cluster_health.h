#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "admin/members.h"
#include "base/status.h"
#include "node/health/health.h"

namespace rutile::admin {

// The verdict that `rutile status` and `rutile node list` print. It combines the nodes' own. The
// view of the cluster is that of the placement leader, or else of the first node that responded.
// Every other node adds its own problems, and a node that does not respond is a problem.
struct ClusterHealth {
  std::vector<Member> members = {};
  node::Health health = {};
  // The index in `members` of the node whose view is used. It is unset if no node responded.
  std::optional<std::size_t> primary = {};
};

// If a node has only just started, this waits up to three seconds for it to become ready.
Result<ClusterHealth> FetchHealth(const Members& members, node::StatusScope scope);
// Repeats FetchHealth() until the cluster is healthy, access is denied or `wait` has passed.
Result<ClusterHealth> AwaitHealth(const Members& members, node::StatusScope scope, Duration wait);

// Returns what the primary says that the cluster survives, which has no levels if it says nothing.
// Its claims are withdrawn if they rely on a node that has not responded or is not ready.
node::SurvivalStatus SurvivalOf(const ClusterHealth& cluster);

// Returns the JSON of the primary's node::ClusterStatus. This works without a placement leader.
Result<std::string> FetchPrimaryView(const Members& members, const ClusterHealth& cluster);

}  // namespace rutile::admin
