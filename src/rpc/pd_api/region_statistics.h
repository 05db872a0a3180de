#pragma once

#include <vector>

#include "placement/cluster/route_table.h"
#include "rpc/pd_api/pd_region_json.h"
#include "rpc/pd_api/store_caller.h"

namespace rutile::rpc {

// Asks the stores that hold the regions of `routes` for their key counts and traffic, and returns
// one element for each route. It blocks for kStatisticsTimeout at most.
std::vector<RegionStatistics> CollectRegionStatistics(StoreCaller& stores,
                                                      std::vector<placement::Route> routes);

}  // namespace rutile::rpc
