#pragma once

#include <cstddef>

#include "base/status.h"
#include "base/task.h"
#include "console/api/sources.h"
#include "proto/rutile/console.pb.h"

namespace rutile::rpc::console {

// The limit on the slow requests and lock waits of a node, and of the whole cluster.
inline constexpr std::size_t kMaxListedRequests = 500;
// The limit on the steps of a time grid. Aligning a grid may add one to those that were asked for.
inline constexpr std::size_t kMaxSteps = 1000;
inline constexpr std::size_t kMaxHeatMapSteps = 240;

using PartDone = UniqueFunction<void(Result<GatherResponse>)>;

// Collects this node's part of a view, without waiting or I/O. `done` runs before the call returns
// or on one of the node's executors, so it is late if that one is stuck.
void CollectLocalPart(const Sources& sources, const GatherRequest& request, PartDone done);

}  // namespace rutile::rpc::console
