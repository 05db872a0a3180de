#pragma once

#include <vector>

#include "base/key_range.h"
#include "engine/kv_engine.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"

// Maps between user keys and the places in the engine that hold their data and raw history.
namespace rutile::store {

// Returns the user keys that may have something in `range`.
std::vector<KeyRange> UserKeysIn(const engine::UnreadableRange& range);

std::vector<DataRange> UserDataOf(const Region& region);

}  // namespace rutile::store
