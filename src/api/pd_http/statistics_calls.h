#pragma once

#include "base/time.h"
#include "env/env.h"
#include "node/node.h"
#include "proto/rutile/statistics.pb.h"
#include "rpc/dispatch/methods.h"

// The calls in which a node reports its own statistics to the node that serves one of PD's routes.
namespace rutile::rpc {

inline constexpr char kGetRegionsCall[] = "/rutile.Statistics/GetRegions";
inline constexpr char kGetHotRegionsCall[] = "/rutile.Statistics/GetHotRegions";
// How long a caller waits for either call.
inline constexpr Duration kStatisticsTimeout = Seconds(3);

// Blocks for about a second at most to count keys, and for kStatisticsTimeout to find pending
// peers.
RegionStatisticsResponse LocalRegionStatistics(node::Node& node,
                                               const RegionStatisticsRequest& request);
HotRegionsResponse LocalHotRegions(node::Node& node, const HotRegionsRequest& request);

// Registers both calls. They run on `executor`, whose tasks may block. The references outlive the
// server.
void RegisterStatisticsCalls(node::Node& node, Executor& executor, Methods* methods);

}  // namespace rutile::rpc
