#include "feed/replica_view.h"

#include <algorithm>
#include <string>
#include <utility>

#include "codec/keys.h"
#include "store/apply/applied_position.h"

namespace rutile::feed {
namespace {

template <class Source>
Result<kv::RegionMetadata> MetadataIn(const Source& source, RegionId region) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                          source.Get(engine::ColumnFamily::kMeta, codec::SafePointKey(region)));
  if (!stored) return kv::RegionMetadata();
  return kv::DecodeRegionMetadata(*stored);
}

}  // namespace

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
      const std::optional<std::string> stored,
      view.snapshot->Get(engine::ColumnFamily::kMeta, codec::AppliedKey(region)));
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(const LogId applied, store::DecodeApplied(*stored));
    view.applied = applied.index;
  }
  view.applied = std::max(view.applied, before->applied);
  if (view.applied < at_least) return std::optional<ReplicaView>();
  return std::optional(std::move(view));
}

Result<kv::RegionMetadata> ReadMetadata(const engine::Snapshot& snapshot, RegionId region) {
  return MetadataIn(snapshot, region);
}

Result<mvcc::Timestamp> LatestSafePoint(const engine::KvEngine& engine, RegionId region) {
  RUTILE_ASSIGN_OR_RETURN(const kv::RegionMetadata metadata, MetadataIn(engine, region));
  return metadata.safe_point;
}

}  // namespace rutile::feed
