#pragma once

#include <vector>

#include "admin/members.h"
#include "node/health/health.h"

// Derives problems from the statuses of the earliest releases, whose nodes give no verdict.
namespace rutile::admin {

// Returns the problems of a node's disk and replicas.
std::vector<node::HealthProblem> DiagnoseOldNode(const std::string& name,
                                                 const node::NodeStatus& status);
// Returns the problems of the cluster as a whole.
std::vector<node::HealthProblem> DiagnoseOldCluster(const std::vector<Member>& members,
                                                    const node::NodeStatus& primary);

}  // namespace rutile::admin
