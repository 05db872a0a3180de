#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/time.h"
#include "transfer/copy/side.h"

namespace rutile::copy {

// Divides `ranges`, which are adjacent and in order, until there are about `wanted` of them, so
// that even a single region is copied in parallel. TiKV's protocol cannot sample keys, so this
// probes `side` for the points at which its keys branch, like the levels of a trie. It stops early
// if there are too few keys, after a few thousand probes, or after two seconds by `now`.
Result<std::vector<KeyRange>> DivideRanges(Side& side, std::vector<KeyRange> ranges,
                                           std::size_t wanted, const std::function<Instant()>& now);

}  // namespace rutile::copy
