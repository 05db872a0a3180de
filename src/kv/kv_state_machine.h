#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "kv/region_metadata.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"

namespace rutile::kv {

// The state machine of a region of users' keys: applies Commands to the engine.
class KvStateMachine final : public store::StateMachine {
 public:
  explicit KvStateMachine(store::Region region) : region_(std::move(region)) {}

  Result<store::WriteOutcome> Apply(LogId id, std::string_view command,
                                    store::ApplyBatch& batch) override;
  std::vector<store::DataRange> Ranges(const store::Region& region) const override;
  std::optional<store::RegionError> ObstacleToMerge() const override;
  Status Absorb(const store::Region& source, store::ApplyBatch& batch) override;
  Status Load(engine::KvEngine& engine) override;
  Result<std::optional<store::RegionError>> Split(const std::vector<store::Region>& parts,
                                                  store::ApplyBatch& batch) override;

 private:
  Result<store::CommandResult> ApplyCompareAndSwap(const store::Command& command,
                                                   const store::Mutation& mutation,
                                                   store::ApplyBatch& batch) const;

  Result<RegionMarks> Marks(store::ApplyBatch& batch) const;
  Status RaiseSafePoint(const store::Mutation& mutation, store::ApplyBatch& batch) const;
  Status SetFlashback(const store::Mutation& mutation, store::ApplyBatch& batch);
  // Why the command changes nothing: a flashback keeps others out.
  Result<std::optional<store::RegionError>> Refusal(const store::Command& command) const;

  store::Region region_;
  FlashbackState flashback_;  // As of the last entry applied.
};

}  // namespace rutile::kv
