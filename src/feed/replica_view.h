#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "feed/feeds.h"
#include "kv/region_metadata.h"

namespace rutile::feed {

// The data of a replica at one index of its log.
struct ReplicaView {
  std::shared_ptr<const engine::Snapshot> snapshot = {};
  Index applied = {};
};

// Returns what the replica has applied, without contacting its leader. Returns nothing unless the
// replica has consistent data at the epoch version `version`, and has applied `at_least`.
Result<std::optional<ReplicaView>> ViewReplica(const Feeds::Deps& deps, RegionId region,
                                               std::uint64_t version, Index at_least);

Result<kv::RegionMetadata> ReadMetadata(const engine::Snapshot& snapshot, RegionId region);
// Returns the region's current safe point. The GC compaction filter ignores snapshots, so what has
// been read from one is complete only above the safe point that is read afterwards.
Result<mvcc::Timestamp> LatestSafePoint(const engine::KvEngine& engine, RegionId region);

}  // namespace rutile::feed
