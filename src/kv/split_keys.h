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

// Where a region is cut when it has grown too large. The engine is asked for sizes, and for single
// keys: no data are read.

// What the region has in the engine, roughly.
std::uint64_t BytesOf(const engine::KvEngine& engine, const store::Region& region);

// Borders that make parts of about `part_bytes`, at most `most` of them, in their order. The last
// part is not much smaller than the others, and each has keys. None where that cannot be.
Result<std::vector<std::string>> KeysToSplitAt(const engine::KvEngine& engine,
                                               const store::Region& region,
                                               std::uint64_t part_bytes, std::size_t most);

// Clients of transactions cannot read every border: it must be one of their keys, in its encoded
// form. Between raw keys of API version V1 that begin with the same eight bytes there is none. So
// where the engine has nothing of transactions raw keys are borders as they are.
bool NeedsEncodedBorders(const engine::Snapshot& snapshot);

// A border at or little behind `key`, with all records of a key of transactions on one side.
std::string AlignedBorder(std::string_view key, bool is_encoded);

}  // namespace rutile::kv
