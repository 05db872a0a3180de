#include "sim/checkers/merge_checker.h"

#include <algorithm>
#include <vector>

#include "codec/keys.h"
#include "store/region/tombstone.h"

namespace rutile::sim {

MergeJudge::Verdict MergeJudge::OnWrite(StoreId store, const engine::WriteBatch& batch,
                                        mvcc::Timestamp read_up_to) {
  std::set<RegionId> taken;
  std::vector<store::Region> buried;
  for (const engine::WriteBatch::Change& change : batch.changes()) {
    if (change.family != engine::Family::kMeta || change.kind != engine::WriteBatch::Kind::kPut)
      continue;
    if (!codec::RegionOfDescriptorKey(change.key).IsZero()) {
      const store::Region region = store::DecodeRegion(change.value).value();
      taken.insert(region.absorbed);
      if (Verdict wrong = OnDescriptor(store, region, read_up_to)) return wrong;
    } else if (!codec::RegionOfTombstoneKey(change.key).IsZero()) {
      store::Region last = store::DecodeTombstone(change.value).value().last;
      if (last.IsAbsorbed()) buried.push_back(std::move(last));
    }
  }
  for (const store::Region& source : buried) {
    if (Verdict wrong = OnBurial(source, taken.contains(source.id))) return wrong;
  }
  return std::nullopt;
}

MergeJudge::Verdict MergeJudge::OnDescriptor(StoreId store, const store::Region& region,
                                             mvcc::Timestamp read_up_to) {
  const std::uint64_t conf_version = region.epoch.conf_version;
  Source& source = sources_[region.id];
  if (region.frozen) {
    const bool is_first = source.frozen_on[conf_version].insert(store).second;
    if (is_first) source.read_up_to = std::max(source.read_up_to, read_up_to);
    return std::nullopt;
  }
  source.serves_in = std::max(source.serves_in, conf_version);
  if (!source.absorbed || conf_version < source.absorbed->epoch.conf_version) return std::nullopt;
  return "merge 1: absorbed, and then thawed: " + ToString(region);
}

MergeJudge::Verdict MergeJudge::OnBurial(store::Region source, bool with_target) {
  Source& known = sources_[source.id];
  if (known.absorbed) return std::nullopt;
  if (!with_target) return "merge 3: buried, and nobody has absorbed it: " + ToString(source);
  const std::uint64_t frozen_in = --source.epoch.conf_version;
  known.absorbed = source;
  ++merges_;
  if (known.serves_in > frozen_in) return "merge 1: thawed, and then absorbed: " + ToString(source);
  for (const store::Peer& peer : source.peers) {
    if (known.frozen_on[frozen_in].contains(peer.store)) continue;
    return "merge 2: absorbed before store " + ToString(peer.store) + " has frozen " +
           ToString(source);
  }
  return std::nullopt;
}

MergeJudge::Verdict MergeJudge::OnHeld(StoreId store, const store::Region& region) const {
  const auto found = sources_.find(region.id);
  if (found == sources_.end()) return std::nullopt;
  const std::optional<store::Region>& absorbed = found->second.absorbed;
  if (!absorbed || absorbed->PeerOn(store) == nullptr || region.frozen) return std::nullopt;
  return "merge 2: store " + ToString(store) +
         " has lost the Freeze of what is absorbed: " + ToString(region);
}

MergeJudge::Verdict MergeJudge::OnChoosing(const store::Region& region,
                                           mvcc::Timestamp max_ts) const {
  const auto found = sources_.find(region.absorbed);
  if (found == sources_.end() || max_ts >= found->second.read_up_to) return std::nullopt;
  return "merge 5: it may commit below a read of the region that it has absorbed: " +
         ToString(region);
}

}  // namespace rutile::sim
