#include "store/admin/merge_handover.h"

#include <memory>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/probe.h"
#include "store/lifecycle/replica_registry.h"
#include "store/replica/replica.h"

namespace rutile::store {

void MergeHandover::Begin(RangeExpansion expansion, Executor& executor, Done done) {
  const RegionId target = expansion.target.id;
  const std::optional<Region> source = expansion.source;
  {
    MutexLock lock(mutex_);
    Handover handover{.expansion = std::move(expansion),
                      .executor = &executor,
                      .done = std::move(done),
                      .state = source ? State::kStoppingSource : State::kClaimPosted};
    const bool is_new = by_target_.emplace(target, std::move(handover)).second;
    RUTILE_CHECK(is_new, ToString(target));
  }
  if (!source) return Claim(target);
  const std::shared_ptr<Replica> replica = registry_.Find(source->id);
  if (replica == nullptr) return Finish(target, RangeTransfer::kSourceLost);
  replica->Notify(lifecycle::MergeCommitted{*source->pending_merge});
}

void MergeHandover::OnSourceStopped(RegionId target, RangeTransfer result) {
  MutexLock lock(mutex_);
  const auto found = by_target_.find(target);
  if (found == by_target_.end()) return;  // The store has stopped.
  found->second.executor->Post([this, target, result] { Finish(target, result); });
}

void MergeHandover::OnRegistryChanged() {
  MutexLock lock(mutex_);
  for (auto& [target, handover] : by_target_) {
    if (handover.state != State::kAwaitingKeys) continue;
    handover.state = State::kClaimPosted;
    handover.executor->Post([this, id = target] { Claim(id); });
  }
}

void MergeHandover::Claim(RegionId target) {
  Region merged;
  {
    MutexLock lock(mutex_);
    const auto found = by_target_.find(target);
    if (found == by_target_.end() || found->second.state != State::kClaimPosted) return;
    // The state changes first, so that a change of the registry during the attempt causes another.
    found->second.state = State::kAwaitingKeys;
    merged = found->second.expansion.target;
  }
  if (registry_.ClaimMergedRange(merged)) return Finish(target, RangeTransfer::kComplete);
  if (const std::shared_ptr<Replica> source = registry_.Find(merged.last_merge_source)) {
    RUTILE_SOMETIMES(true, "store: a snapshot of the merge target destroys the source");
    source->Notify(lifecycle::Removed{});
  }
}

void MergeHandover::Finish(RegionId target, RangeTransfer result) {
  Handover handover;
  {
    MutexLock lock(mutex_);
    handover = std::move(by_target_.extract(target).mapped());
  }
  // A source that is not found only because the store has stopped must not count as lost.
  if (registry_.is_stopped()) return;
  const RangeExpansion& expansion = handover.expansion;
  if (result == RangeTransfer::kComplete && expansion.source) {
    registry_.ReplaceMergeSource(*expansion.source, expansion.target);
  }
  handover.done(result);
}

}  // namespace rutile::store
