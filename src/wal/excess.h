#pragma once

#include <cstdint>
#include <map>

#include "wal/region_index.h"

// Chooses the entries to give up when a log exceeds one of its limits. Each function returns
// regions with the index up to which they should be compacted.
namespace rutile::wal {

// Returns the entries in the segments up to `last`. It leaves out the regions with the least, up to
// `rewritten_bytes` in total, which are cheaper to rewrite than to compact.
std::map<RegionId, Index> EntriesUpToSegment(const LogIndex& index, std::uint64_t last,
                                             std::uint64_t rewritten_bytes);

// If the extents take more than `max_bytes` of memory, returns the older halves of the longest
// logs. A lagging peer needs a snapshot for each of these regions, so they are as few as possible.
std::map<RegionId, Index> ExcessOfIndex(const LogIndex& index, std::uint64_t max_bytes);

// Returns the oldest entries of each region that has more than `max_bytes` of them.
std::map<RegionId, Index> ExcessOfRegions(const LogIndex& index, std::uint64_t max_bytes);

}  // namespace rutile::wal
