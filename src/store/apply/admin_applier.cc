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

namespace rutile::store {

Status AdminApplier::ApplyConfiguration(std::string_view payload, ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(region_, RegionAfter(region_, payload));
  batch.changes().Put(engine::Family::kMeta, codec::RegionKey(region_.id), EncodeRegion(region_));
  is_changed_ = true;
  return {};
}

// All descriptors reach the engine in one write, with the applied position. After a crash, either
// the region is unsplit or all of its children exist.
Result<WriteOutcome> AdminApplier::ApplySplit(std::string_view payload, PeerId self,
                                              StateMachine& machine, ApplyBatch& batch) {
  RUTILE_ASSIGN_OR_RETURN(const SplitCommand split, DecodeSplit(payload));
  if (split.epoch != region_.epoch) return WriteOutcome(RegionError(EpochNotMatch{{region_}}));
  std::vector<Region> parts = PartsOf(region_, split);
  if (region_.HasRemoved(self)) {
    // A removed peer creates no children. It keeps its whole range, to be destroyed with it.
    parts.back().start_key = region_.start_key;
    parts.erase(parts.begin(), std::prev(parts.end()));
  }
  RUTILE_ASSIGN_OR_RETURN(std::optional<RegionError> refusal, machine.Split(parts, batch));
  if (refusal) return WriteOutcome(*std::move(refusal));
  for (const Region& part : parts) {
    batch.changes().Put(engine::Family::kMeta, codec::RegionKey(part.id), EncodeRegion(part));
    if (part.id == region_.id) continue;
    batch.changes().Put(engine::Family::kMeta, codec::AppliedKey(part.id),
                        EncodeApplied(kFirstOfGroup));
  }
  batch.NoteMarks();
  staged_ = std::move(parts);
  return WriteOutcome(CommandResult());
}

// The wider target and the source's tombstone reach the engine in one write, with the position.
Result<WriteOutcome> AdminApplier::ApplyMerge(std::string_view payload, StateMachine& machine,
                                              ApplyBatch& batch) {
  using MergeKind = MergeCommand::Kind;
  RUTILE_ASSIGN_OR_RETURN(const MergeCommand command, DecodeMerge(payload));
  std::optional<Region> after = RegionAfter(region_, command);
  RUTILE_SOMETIMES(!after && command.kind == MergeKind::kAbsorb, "store: an Absorb comes too late");
  if (!after) return WriteOutcome(RegionError(EpochNotMatch{{region_}}));
  if (command.kind == MergeKind::kFreeze || command.kind == MergeKind::kAbsorb) {
    if (auto obstacle = machine.ObstacleToMerge()) return WriteOutcome(*std::move(obstacle));
  }
  if (command.kind == MergeKind::kAbsorb) {
    const Region& source = command.other;
    absorbed_ = source;
    RUTILE_RETURN_IF_ERROR(machine.Absorb(source, batch));
    batch.changes().Put(engine::Family::kMeta, codec::TombstoneKey(source.id),
                        EncodeTombstone({.peer = source.LastPeer(), .last = AsAbsorbed(source)}));
    batch.changes().Delete(engine::Family::kMeta, codec::RegionKey(source.id));
    batch.changes().Delete(engine::Family::kMeta, codec::AppliedKey(source.id));
    batch.NoteMarks();
  }
  batch.changes().Put(engine::Family::kMeta, codec::RegionKey(region_.id), EncodeRegion(*after));
  staged_ = {*std::move(after)};
  return WriteOutcome(CommandResult());
}

void AdminApplier::AdoptStaged() {
  region_ = std::move(staged_.back());
  staged_.pop_back();
}

Rare<Region> AdminApplier::OnStagedWritten() {
  is_changed_ = true;
  std::ranges::move(std::exchange(staged_, {}), std::back_inserter(children_));
  return std::exchange(absorbed_, Rare<Region>());
}

void AdminApplier::OnSnapshotInstalled(Region region) {
  region_ = std::move(region);
  is_changed_ = true;
}

std::optional<std::vector<Region>> AdminApplier::TakeChange() {
  if (!std::exchange(is_changed_, false)) return std::nullopt;
  return std::exchange(children_, {});
}

}  // namespace rutile::store
