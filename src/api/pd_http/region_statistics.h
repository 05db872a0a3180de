#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "api/pd_http/pd_region_json.h"
#include "api/pd_http/store_caller.h"
#include "placement/cluster/route_table.h"

namespace rutile::rpc {

// Counting keys reads the engine, so it is left out where it is not needed.
enum class KeyCounts : std::uint8_t { kWanted, kSkipped };

// Asks the stores that hold the regions of `routes` for their key counts and traffic, and returns
// one element for each route. It blocks for kStatisticsTimeout at most.
std::vector<RegionStatistics> CollectRegionStatistics(StoreCaller& stores,
                                                      std::vector<placement::Route> routes,
                                                      KeyCounts keys = KeyCounts::kWanted);

// Returns the regions that have a pending peer, with their statistics. It asks their leaders.
std::vector<RegionStatistics> CollectRegionsWithPendingPeers(StoreCaller& stores);

// Returns how long each disconnected store has sent no heartbeat. For a store that has never
// reported to this node, that is at least the node's uptime.
std::map<StoreId, Duration> FindDisconnectedStores(node::Node& node);

}  // namespace rutile::rpc
