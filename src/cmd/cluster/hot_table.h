#pragma once

#include <string>

namespace rutile::cmd {

// Prints hot ranges, each with its hot key if it has one. `hot` is a serialized JSON array of the
// ranges in the nodes' statuses, each with the additional field "node".
void PrintHotRanges(const std::string& hot);

}  // namespace rutile::cmd
