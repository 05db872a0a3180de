#pragma once

#include <cstdint>
#include <vector>

#include "api/pd_http/pd_requests.h"
#include "api/pd_http/store_caller.h"
#include "base/ids.h"
#include "base/status.h"

// Executes the operators that an administrator asks for through PD's HTTP API, on any node.
//
// An operator that copies data to a new voter becomes a replica move in placement's state, which
// the balancer completes. The others are sent to the region's leader, and have taken effect when
// the function returns. All functions block, so only kBlocking routes may call them.
namespace rutile::rpc {

// Returns OK if `store` is in a state to take over a leader or a replica.
Status CheckTargetStore(const placement::Placement& placement, StoreId store);

// `region_bytes` is the size at which regions are split, which limits merges.
Status RunOperator(StoreCaller& stores, const OperatorRequest& request, std::uint64_t region_bytes);

// Scatters regions as the gRPC call ScatterRegion does: their leaders at once, and their replicas
// afterward. Returns the percentage of the regions for which that has begun.
Result<std::uint64_t> ScatterRegionIds(StoreCaller& stores, const std::vector<RegionId>& ids);

Status TransferPlacementLeader(StoreCaller& stores, StoreId to);

}  // namespace rutile::rpc
