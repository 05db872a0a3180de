#pragma once

#include <cstdint>
#include <optional>

#include "engine/kv_engine.h"
#include "store/region/region.h"

namespace rutile::kv {

// Counts the write records of `region` that its last recorded GC scan could not judge: those from
// RegionMetadata::collected_below on. It reads only the SSTs that have such records. Returns
// nothing if no scan is recorded, or if it would have to read more than `max_read` records.
// Blocking.
std::optional<std::uint64_t> CountRecentRecords(const engine::KvEngine& engine,
                                                const store::Region& region,
                                                std::uint64_t max_read);

}  // namespace rutile::kv
