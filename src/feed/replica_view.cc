#include "feed/replica_view.h"

#include <algorithm>
#include <string>
#include <utility>

#include "codec/keys.h"
#include "store/apply/applied_position.h"

namespace rutile::feed {

Result<std::optional<ReplicaView>> ViewReplica(const Feeds::Deps& deps, RegionId region,
                                               std::uint64_t version, Index at_least) {
  const std::optional<store::LeaseState> before = deps.store.GetLeaseState(region);
  if (!before || !before->has_consistent_data) return std::optional<ReplicaView>();
  ReplicaView view{.snapshot = deps.engine.GetSnapshot()};
  const std::optional<store::LeaseState> after = deps.store.GetLeaseState(region);
  if (!after || !after->has_consistent_data || after->self != before->self ||
      after->generation != before->generation || after->region->epoch.version != version) {
    return std::optional<ReplicaView>();
  }
  RUTILE_ASSIGN_OR_RETURN(
      const LogId applied,
      kv::ReadMetaRecord(*view.snapshot, codec::AppliedKey(region), store::DecodeApplied));
  view.applied = std::max(applied.index, before->applied);
  if (view.applied < at_least) return std::optional<ReplicaView>();
  return std::optional(std::move(view));
}

Result<kv::RegionMetadata> ReadMetadata(const engine::Snapshot& snapshot, RegionId region) {
  return kv::ReadMetaRecord(snapshot, codec::SafePointKey(region), kv::DecodeRegionMetadata);
}

Result<mvcc::Timestamp> LatestSafePoint(const engine::KvEngine& engine, RegionId region) {
  RUTILE_ASSIGN_OR_RETURN(
      const kv::RegionMetadata metadata,
      kv::ReadMetaRecord(engine, codec::SafePointKey(region), kv::DecodeRegionMetadata));
  return metadata.safe_point;
}

}  // namespace rutile::feed
