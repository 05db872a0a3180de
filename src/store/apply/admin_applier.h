#pragma once

#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/rare.h"
#include "base/status.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"

namespace rutile::store {

// Applies the entries that change a region's descriptor: membership changes, splits and merges.
//
// It owns the descriptor as of the last applied entry. Each change goes into the same engine batch
// as the applied position, so the two always match, in snapshots and after a restart. A split or a
// merge step is first staged, since the caller must write its batch before the next entry.
//
// Not thread-safe: owned by ApplyQueue and used on the apply executor.
class AdminApplier {
 public:
  // `self` is this store's peer of the region.
  AdminApplier(std::shared_ptr<const Region> region, PeerId self)
      : region_(std::move(region)), self_(self) {}

  // The reference is valid until the descriptor changes.
  const Region& region() const { return *region_; }
  const std::shared_ptr<const Region>& shared_region() const { return region_; }

  // Each of these applies one entry, given its payload. A failed Status is fatal for the replica,
  // whereas a RegionError only rejects the entry.
  Status ApplyConfiguration(std::string_view payload, ApplyBatch& batch);
  Result<WriteOutcome> ApplySplit(std::string_view payload, StateMachine& machine,
                                  ApplyBatch& batch);
  Result<WriteOutcome> ApplyMerge(std::string_view payload, StateMachine& machine,
                                  ApplyBatch& batch);

  // After a split or a merge step that was not rejected, the caller calls AdoptStaged(), writes the
  // batch, and calls OnStagedWritten(). That returns the source region if a merge was committed.
  bool has_staged() const { return !staged_.empty(); }
  void AdoptStaged();
  Rare<Region> OnStagedWritten();
  // Returns whether the last ApplyMerge() has begun to take over a source, even if it then failed.
  bool is_committing_merge() const { return merge_source_.has_value(); }
  RegionId merge_source() const { return merge_source_->id; }  // Requires is_committing_merge().

  // Adopts the descriptor that came with a snapshot.
  void OnSnapshotInstalled(Region region);
  // Adopts the descriptor that is stored in the engine after a failure. This is not reported as a
  // change.
  void Restore(Region region) { Adopt(std::move(region)); }

  bool has_unreported_change() const { return is_changed_; }
  // If the descriptor has changed since the last call, returns the regions that were split off.
  std::optional<std::vector<Region>> TakeChange();

 private:
  void Adopt(Region region) { region_ = std::make_shared<const Region>(std::move(region)); }

  std::shared_ptr<const Region> region_;
  const PeerId self_;
  // The result of the current entry: any child regions, followed by this region's next descriptor.
  std::vector<Region> staged_;
  Rare<Region> merge_source_;  // The source, if the current entry commits a merge.
  // Child regions that are in the engine but not reported yet. It is empty unless `is_changed_`.
  std::vector<Region> children_;
  bool is_changed_ = false;  // The descriptor has changed since the last TakeChange().
};

}  // namespace rutile::store
