#pragma once

#include <cstdint>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::store {

// Returns a number that identifies the region's data in `snapshot`, or zero if the region has
// applied nothing. Two snapshots with the same version, from any replicas, hold the same data
// except for garbage below the safe point. Versions have no order.
//
// It is a digest of the applied position, which is stored atomically with every change. The index
// alone would not do: after committed entries are lost, as in unsafe recovery, their indexes are
// used again with other terms.
Result<std::uint64_t> ReadDataVersion(const engine::Snapshot& snapshot, RegionId region);

}  // namespace rutile::store
