#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "base/task.h"
#include "placement/placement.h"

namespace rutile::rpc {

// Changes the state of a node, for example to drain or decommission it. `node` is its name, address
// or store ID. `done` receives kNotFound if there is no such node, kFailedPrecondition if the
// change is unsafe for the cluster, and kUnavailable if the caller should retry.
void SetNodeState(placement::Placement& placement, const std::string& node,
                  placement::StoreState state, UniqueFunction<void(Status)> done);
// Returns why SetNodeState() would not decommission `node`, or an empty string if it would.
std::string FindRemovalObstacle(const placement::Placement& placement, const std::string& node);
// Sets the number of replicas of every region. `done` receives kInvalidArgument if the number is
// out of range, and kUnavailable if the caller should retry.
void SetReplicas(placement::Placement& placement, std::uint64_t replicas,
                 UniqueFunction<void(Status)> done);

}  // namespace rutile::rpc
