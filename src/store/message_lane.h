#pragma once

#include <string_view>

#include "base/ids.h"
#include "env/lane.h"

namespace rutile::store {

// Returns the lane of an encoded peer message. All appends of a region take the same lane, because
// one that overtakes another is rejected.
Lane LaneOf(std::string_view message);
// Returns the region of an encoded Raft message, or zero for any other bytes.
RegionId RegionOfMessage(std::string_view message);

}  // namespace rutile::store
