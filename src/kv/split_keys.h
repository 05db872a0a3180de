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

// Reads the region until it has found `bytes`, and returns false if it has less. The approximate
// size can be far higher, because it includes deleted keys and parts of the neighbors.
Result<bool> HoldsAtLeast(const engine::KvEngine& engine, const store::Region& region,
                          std::uint64_t bytes);

// Returns whether the engine has a lock or a write record.
Result<bool> HasTransactionalKeys(const engine::Snapshot& snapshot);

// Returns `key` if a split there keeps the records of every transactional key together, and
// otherwise the encoded key whose records it would separate.
Result<std::string> AlignSplitKey(const engine::Snapshot& snapshot, std::string_view key);

}  // namespace rutile::kv
