#pragma once

#include <cstddef>
#include <cstdint>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "store/region/region.h"

namespace rutile::kv {

// Returns the number of keys in a region: the transactional keys whose latest committed version is
// not a deletion or, in a region without any versions, the raw keys.
//
// The count is exact for a region of up to `sample_records` records. A larger one is divided into
// eight parts of similar size, because rows and index entries differ widely in length. At most
// `sample_records` are read in each part, and the rest is extrapolated from the engine's size
// estimates. Blocking.
Result<std::uint64_t> EstimateKeyCount(const engine::KvEngine& engine, const store::Region& region,
                                       std::size_t sample_records = 32'768);

}  // namespace rutile::kv
