#include "store/replica/teardown.h"

namespace rutile::store {

bool Teardown::BeginRetiring() {
  if (phase_ != Phase::kRunning) return false;
  phase_ = Phase::kRetiring;
  return true;
}

void Teardown::Stop(Disposal disposal) {
  phase_ = Phase::kStopped;
  disposal_ = disposal;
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
