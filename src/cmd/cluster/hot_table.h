#pragma once

#include <vector>

#include "cmd/cluster/replica_table.h"

namespace rutile::cmd {

// Returns the hot ranges of all nodes in descending order of CPU usage, each with the field "node".
std::vector<nlohmann::json> CollectHotRanges(const std::vector<NodeStatusJson>& nodes);

// Prints those ranges, each with its hot key if it has one.
void PrintHotRanges(const std::vector<NodeStatusJson>& nodes);

}  // namespace rutile::cmd
