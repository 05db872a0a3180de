#pragma once

#include <vector>

#include "cmd/cluster/replica_table.h"

namespace rutile::cmd {

// The busiest ranges of all nodes, the busiest first, each with its hot key if it has one.
void PrintHotRanges(const std::vector<ShownNode>& nodes);

}  // namespace rutile::cmd
