#pragma once

#include <string_view>

#include "env/lane.h"

namespace rutile::store {

// Returns the lane of an encoded peer message. All appends of a region take the same lane, because
// one that overtakes another is rejected.
Lane LaneOf(std::string_view message);

}  // namespace rutile::store
