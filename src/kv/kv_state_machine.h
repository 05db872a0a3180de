#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "kv/changes/change_tap.h"
#include "kv/changes/region_history.h"
#include "kv/gc/expiry_index.h"
#include "kv/region_metadata.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"

namespace rutile::kv {

// The state machine of a data region. It decodes each committed store::Command and adds its
// mutations to the apply batch. It also maintains the region's metadata (see RegionMetadata)
// and its history (see RegionHistory) through commands, splits and merges.
//
// Not thread-safe: only the replica's apply executor calls it.
class KvStateMachine final : public store::StateMachine {
 public:
  // Change feeds learn of the commands through `taps`. It and `expiry` may be null.
  explicit KvStateMachine(const store::Region& region, std::shared_ptr<ChangeTaps> taps = nullptr,
                          std::shared_ptr<ExpiryIndex> expiry = nullptr)
      : id_(region.id),
        version_(region.epoch.version),
        history_(region.id),
        tap_(std::move(taps), region.id),
        expiry_(std::move(expiry)) {}

  Result<store::WriteOutcome> Apply(LogId id, std::string_view command,
                                    store::ApplyBatch& batch) override;
  void ListReads(std::string_view command, std::vector<std::string>* keys) const override;
  std::vector<store::DataRange> Ranges(const store::Region& region) const override;
  std::optional<store::RegionError> CheckMergeAllowed() const override;
  Status CommitMerge(const store::Region& source, store::ApplyBatch& batch) override;
  void OnSnapshotInstalled() override;
  Status Load(engine::KvEngine& engine) override;
  Result<std::optional<store::RegionError>> Split(const std::vector<store::Region>& children,
                                                  store::ApplyBatch& batch) override;

 private:
  Result<store::WriteOutcome> ApplyCompareAndSwap(const store::Command& command,
                                                  const store::Mutation& mutation,
                                                  store::ApplyBatch& batch) const;
  Result<store::WriteOutcome> ApplyIngest(std::string_view value, mvcc::Timestamp timestamp,
                                          store::ApplyBatch& batch);

  // Reports the raw values with a TTL that `command` writes.
  void RecordExpiry(const store::Command& command, store::ApplyBatch& batch);
  Status RecordScan(const store::Mutation& mutation, store::ApplyBatch& batch);

  Result<store::Region> LoadRegion(store::ApplyBatch& batch) const;
  Result<RegionMetadata> LoadMetadata(store::ApplyBatch& batch) const;
  Status RaiseSafePoint(const store::Mutation& mutation, store::ApplyBatch& batch);
  Status SetFlashback(const store::Mutation& mutation, store::ApplyBatch& batch);
  bool has_hints() const { return !metadata_.hint_epoch.IsZero(); }
  // Invalidates the region's last-change hints.
  Status AdvanceHintEpoch(store::ApplyBatch& batch);
  void StoreMetadata(const RegionMetadata& metadata, store::ApplyBatch& batch);
  // Returns the error that rejects `command` in the current flashback state, if any.
  Result<std::optional<store::RegionError>> FlashbackErrorFor(const store::Command& command) const;

  const RegionId id_;
  std::uint64_t version_;    // The version in the region's epoch.
  RegionMetadata metadata_;  // As of the last applied entry.
  RegionHistory history_;
  ChangeTap tap_;
  const std::shared_ptr<ExpiryIndex> expiry_;
};

}  // namespace rutile::kv
