#include "sim/checkers/merge_checker.h"

#include <algorithm>
#include <vector>

#include "codec/keys.h"
#include "store/region/tombstone.h"

namespace rutile::sim {

MergeChecker::Violation MergeChecker::OnWrite(StoreId store, const engine::WriteBatch& batch,
                                              mvcc::Timestamp max_read_ts) {
  std::set<RegionId> merged_sources;
  std::vector<store::Region> tombstoned;
  for (const engine::WriteBatch::Change& change : batch.changes()) {
    if (change.family != engine::ColumnFamily::kMeta ||
        change.kind != engine::WriteBatch::Kind::kPut)
      continue;
    if (!codec::RegionOfDescriptorKey(change.key).IsZero()) {
      const store::Region region = store::DecodeRegion(change.value).value();
      merged_sources.insert(region.last_merge_source);
      if (Violation violation = OnDescriptor(store, region, max_read_ts)) return violation;
    } else if (!codec::RegionOfTombstoneKey(change.key).IsZero()) {
      store::Region last = store::DecodeTombstone(change.value).value().last;
      if (last.IsMergedAway()) tombstoned.push_back(std::move(last));
    }
  }
  for (const store::Region& source : tombstoned) {
    if (Violation violation = OnSourceTombstone(source, merged_sources.contains(source.id)))
      return violation;
  }
  return std::nullopt;
}

MergeChecker::Violation MergeChecker::OnDescriptor(StoreId store, const store::Region& region,
                                                   mvcc::Timestamp max_read_ts) {
  const std::uint64_t conf_version = region.epoch.conf_version;
  Source& source = sources_[region.id];
  if (region.pending_merge) {
    const bool is_first = source.prepared_on[conf_version].insert(store).second;
    if (is_first) source.max_read_ts = std::max(source.max_read_ts, max_read_ts);
    return std::nullopt;
  }
  source.serving_conf_version = std::max(source.serving_conf_version, conf_version);
  if (!source.merged || conf_version < source.merged->epoch.conf_version) return std::nullopt;
  return "merge 1: the merge was committed and then rolled back: " + ToString(region);
}

MergeChecker::Violation MergeChecker::OnSourceTombstone(store::Region source, bool with_target) {
  Source& known = sources_[source.id];
  if (known.merged) return std::nullopt;
  if (!with_target)
    return "merge 3: the source has a tombstone, but no target has committed the merge: " +
           ToString(source);
  const std::uint64_t prepared_in = --source.epoch.conf_version;
  known.merged = source;
  ++merges_;
  if (known.serving_conf_version > prepared_in)
    return "merge 1: the merge was rolled back and then committed: " + ToString(source);
  for (const store::Peer& peer : source.peers) {
    if (known.prepared_on[prepared_in].contains(peer.store)) continue;
    return "merge 2: the merge was committed before store " + ToString(peer.store) +
           " prepared it: " + ToString(source);
  }
  return std::nullopt;
}

MergeChecker::Violation MergeChecker::OnStoredRegion(StoreId store,
                                                     const store::Region& region) const {
  const auto found = sources_.find(region.id);
  if (found == sources_.end()) return std::nullopt;
  const std::optional<store::Region>& merged = found->second.merged;
  if (!merged || merged->PeerOn(store) == nullptr || region.pending_merge) return std::nullopt;
  return "merge 2: store " + ToString(store) +
         " has lost the prepare of a committed merge: " + ToString(region);
}

MergeChecker::Violation MergeChecker::OnMaxTsSynced(const store::Region& region,
                                                    mvcc::Timestamp max_ts) const {
  const auto found = sources_.find(region.last_merge_source);
  if (found == sources_.end() || max_ts >= found->second.max_read_ts) return std::nullopt;
  return "merge 5: the target may commit below a read that its source has served: " +
         ToString(region);
}

}  // namespace rutile::sim
