#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "base/task.h"
#include "placement/placement.h"

namespace rutile::rpc {

// Says what is to become of a node, which goes by its name, address or store id. `done` gets
// kNotFound: there is none; kFailedPrecondition: the others could not bear it; kUnavailable: try
// again.
void SetNodeState(placement::Placement& placement, const std::string& node,
                  placement::StoreState state, UniqueFunction<void(Status)> done);
// On how many nodes each region is to be. Likewise.
void SetReplicas(placement::Placement& placement, std::uint64_t replicas,
                 UniqueFunction<void(Status)> done);

}  // namespace rutile::rpc
