#include "store/apply/admin_applier.h"

#include <algorithm>
#include <iterator>

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "store/admin/membership.h"
#include "store/admin/merge.h"
#include "store/admin/split.h"
#include "store/apply/applied_position.h"
#include "store/region/tombstone.h"
#include "store/repair/check_record.h"

namespace rutile::store {

Status AdminApplier::ApplyConfiguration(std::string_view payload, ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(Region after, RegionAfter(region(), payload));
  Adopt(std::move(after));
  batch.changes().Put(engine::ColumnFamily::kMeta, codec::RegionKey(region().id),
                      EncodeRegion(region()));
  is_changed_ = true;
  return {};
}

// All descriptors reach the engine in one write, with the applied position. After a crash, either
// the region is unsplit or all of its children exist.
Result<WriteOutcome> AdminApplier::ApplySplit(std::string_view payload, StateMachine& machine,
                                              ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const SplitCommand split, DecodeSplit(payload));
  if (split.epoch != region().epoch) return WriteOutcome(RegionError(EpochNotMatch{{region()}}));
  std::vector<Region> regions = RegionsAfterSplit(region(), split);
  if (region().HasRemoved(self_)) {
    // A removed peer creates no children. It keeps its whole range, so that all of its data is
    // destroyed with it.
    regions.back().start_key = region().start_key;
    regions.erase(regions.begin(), std::prev(regions.end()));
  }
  RUTILE_ASSIGN_OR_RETURN(std::optional<RegionError> rejection, machine.Split(regions, batch));
  if (rejection) return WriteOutcome(*std::move(rejection));
  for (const Region& result : regions) {
    batch.changes().Put(engine::ColumnFamily::kMeta, codec::RegionKey(result.id),
                        EncodeRegion(result));
    if (result.id == region().id) continue;
    batch.changes().Put(engine::ColumnFamily::kMeta, codec::AppliedKey(result.id),
                        EncodeApplied(kInitialLogId));
    // Any pass of the child, even at its first index, comes after the events.
    RUTILE_RETURN_IF_ERROR(InheritCheckRecord(region().id, result.id, Index(1), batch));
  }
  batch.RecordMetadataChange();
  staged_ = std::move(regions);
  return WriteOutcome(CommandResult());
}

// The extended target and the source's tombstone reach the engine in one write, with the applied
// position.
Result<WriteOutcome> AdminApplier::ApplyMerge(std::string_view payload, StateMachine& machine,
                                              ApplyBatch& batch) {
  using MergeKind = MergeCommand::Kind;
  RUTILE_ASSIGN_OR_RETURN(const MergeCommand command, DecodeMerge(payload));
  std::optional<Region> after = RegionAfter(region(), command);
  RUTILE_SOMETIMES(!after && command.kind == MergeKind::kCommit,
                   "store: a merge commit is rejected for a stale epoch");
  if (!after) return WriteOutcome(RegionError(EpochNotMatch{{region()}}));
  if (command.kind == MergeKind::kPrepare || command.kind == MergeKind::kCommit) {
    if (auto error = machine.CheckMergeAllowed()) return WriteOutcome(*std::move(error));
  }
  if (command.kind == MergeKind::kCommit) {
    const Region& source = command.other;
    merge_source_ = source;
    RUTILE_RETURN_IF_ERROR(machine.CommitMerge(source, batch));
    batch.changes().Put(
        engine::ColumnFamily::kMeta, codec::TombstoneKey(source.id),
        EncodeTombstone({.peer = source.LastPeer(), .last = AsMergedSource(source)}));
    batch.changes().Delete(engine::ColumnFamily::kMeta, codec::RegionKey(source.id));
    batch.changes().Delete(engine::ColumnFamily::kMeta, codec::AppliedKey(source.id));
    batch.RecordMetadataChange();
  }
  batch.changes().Put(engine::ColumnFamily::kMeta, codec::RegionKey(region().id),
                      EncodeRegion(*after));
  staged_ = {*std::move(after)};
  return WriteOutcome(CommandResult());
}

void AdminApplier::AdoptStaged() {
  Adopt(std::move(staged_.back()));
  staged_.pop_back();
}

Rare<Region> AdminApplier::OnStagedWritten() {
  is_changed_ = true;
  std::ranges::move(std::exchange(staged_, {}), std::back_inserter(children_));
  return std::exchange(merge_source_, Rare<Region>());
}

void AdminApplier::OnSnapshotInstalled(Region region) {
  Adopt(std::move(region));
  is_changed_ = true;
}

std::optional<std::vector<Region>> AdminApplier::TakeChange() {
  if (!std::exchange(is_changed_, false)) return std::nullopt;
  return std::exchange(children_, {});
}

}  // namespace rutile::store
