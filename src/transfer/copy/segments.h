#pragma once

#include <cstddef>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "transfer/copy/side.h"

namespace rutile::copy {

// Divides `ranges`, which are adjacent and in order, until there are about `wanted` of them, so
// that even a single region is copied in parallel. TiKV's protocol cannot sample keys, so this
// probes `side` for the points at which its keys branch, like the levels of a trie. It stops early
// if there are too few keys, or after a few thousand probes.
Result<std::vector<KeyRange>> DivideRanges(Side& side, std::vector<KeyRange> ranges,
                                           std::size_t wanted);

}  // namespace rutile::copy
