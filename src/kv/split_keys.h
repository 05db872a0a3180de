#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "store/region/region.h"

namespace rutile::kv {

// These functions choose the split keys of a region that has grown too large. They use the engine's
// size estimates and seeks to single keys, and never scan the data.

// Returns the engine's estimate of the region's size in bytes.
std::uint64_t ApproximateRegionSize(const engine::KvEngine& engine, const store::Region& region);

// Returns ascending split keys that divide the region into at most `max_children` regions of about
// `child_bytes` each. The last child is not much smaller than the others, and every child has at
// least one key. The result is empty if there is no such split.
Result<std::vector<std::string>> FindSplitKeys(const engine::KvEngine& engine,
                                               const store::Region& region,
                                               std::uint64_t child_bytes, std::size_t max_children);

// Returns whether split keys must be memcomparable-encoded, which is so if the engine has
// transactional data. Transactional clients can decode only such boundaries. But no encoded key
// lies between two API V1 raw keys that share their first eight bytes, so an engine without
// transactional data uses raw keys as they are.
bool NeedsEncodedSplitKeys(const engine::Snapshot& snapshot);

// Returns a split key at or near `key` that keeps all records of a transactional key on one side.
std::string AlignSplitKey(std::string_view key, bool is_encoded);

}  // namespace rutile::kv
