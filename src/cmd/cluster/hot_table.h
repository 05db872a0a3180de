#pragma once

#include <vector>

#include "cmd/cluster/replica_table.h"

namespace rutile::cmd {

// Prints the hot ranges of all nodes in descending order of CPU usage, each with its hot key if it
// has one.
void PrintHotRanges(const std::vector<NodeStatusJson>& nodes);

}  // namespace rutile::cmd
