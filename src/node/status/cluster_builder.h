#pragma once

#include <vector>

#include "base/time.h"
#include "node/health/health.h"
#include "node/status/cluster_status.h"
#include "placement/placement.h"
#include "schedule/balance/cluster_info.h"

namespace rutile::node {

// Describes the whole cluster: the nodes with their regions and load, the replica moves in
// progress with their reasons, and the cluster's health.
//
// A node that has sent no heartbeat for `max_down_time` counts as down. `history` is the recent
// load, from LoadMonitor.
ClusterStatus BuildClusterStatus(const placement::Placement& placement,
                                 const schedule::ClusterInfo& cluster, Duration max_down_time,
                                 const Health& health,
                                 const std::vector<placement::NodeLoad>& history);

}  // namespace rutile::node
