#include "store/replica/teardown.h"

#include "base/diagnostics/probe.h"

namespace rutile::store {

bool Teardown::BeginRetiring() {
  if (phase_ != Phase::kRunning) return false;
  phase_ = Phase::kRetiring;
  return true;
}

bool Teardown::AcceptMerge(const Region& region, const PendingMerge& merge) {
  if (disposal_ == Disposal::kMerge) return false;  // The target repeats its request.
  if (!is_stopped() && region.pending_merge && *region.pending_merge == merge) return true;
  RUTILE_SOMETIMES(true, "store: a merge source loses its data before the merge is committed");
  merge_result_.store(RangeTransfer::kSourceLost);
  return false;
}

void Teardown::Stop(Disposal disposal) {
  phase_ = Phase::kStopped;
  disposal_ = disposal;
}

Teardown::Disposal Teardown::FinalizeDisposal(bool is_apply_stuck) {
  if (disposal_ != Disposal::kMerge) return disposal_;
  merge_result_.store(is_apply_stuck ? RangeTransfer::kSourceLost : RangeTransfer::kComplete);
  return is_apply_stuck ? Disposal::kDestroy : Disposal::kMerge;
}

void Teardown::OnRemoteRegion(const Region& region) {
  if (!remote_region_ || region.epoch.conf_version > remote_region_->epoch.conf_version) {
    remote_region_ = region;
  }
}

const Region& Teardown::newest_region() const {
  const bool is_remote_newer =
      remote_region_ && remote_region_->epoch.conf_version > applied_region_->epoch.conf_version;
  return is_remote_newer ? *remote_region_ : *applied_region_;
}

}  // namespace rutile::store
