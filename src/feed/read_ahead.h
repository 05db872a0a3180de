#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>

#include "base/ids.h"
#include "engine/kv_engine.h"
#include "feed/context.h"

namespace rutile::feed {

// How many versions to pass to ReadAhead() at a time.
inline constexpr std::size_t kReadAheadVersions = 64;

// Begins to load the rows of `versions`, which are keys of the write CF, in parallel, so that a
// RowReader will find them in the caches. It does nothing if the last row is cached already.
void ReadAhead(const Context& context, std::shared_ptr<const engine::Snapshot> snapshot,
               RegionId region, std::span<const std::string> versions, bool wants_old_values);

}  // namespace rutile::feed
