#pragma once

#include <string>
#include <vector>

#include "base/time.h"
#include "node/health/health.h"
#include "placement/placement.h"
#include "schedule/balance/cluster_info.h"

namespace rutile::node {

// The whole cluster for people and tools: nodes with what they have, what is being moved and why,
// and its health; docs/operations/nodes.md. A node that was silent for `dead_after` is dead.
// `history` is that of the load, by LoadWatch.
std::string ClusterJson(const placement::Placement& placement, const schedule::DrawnCluster& drawn,
                        Duration dead_after, const Health& health,
                        const std::vector<placement::NodeLoad>& history);

}  // namespace rutile::node
