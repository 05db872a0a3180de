#include "env/sim/disk_faults.h"

#include <algorithm>

namespace rutile::sim {

bool DiskFaults::ShouldFail(DiskOperation operation, Random& random) {
  std::uint64_t& to_fail = fail_next_[operation];
  if (to_fail > 0) {
    --to_fail;
    return true;
  }
  const std::uint32_t rate = failure_rate_[operation];
  return rate > 0 && random.Below(1'000'000) < rate;
}

void DiskFaults::StallUntil(Duration until) { stalled_until_ = std::max(stalled_until_, until); }

std::int64_t DiskFaults::LatencyFactor(DiskOperation operation, Duration now) const {
  const auto found =
      slowdowns_.find(operation == DiskOperation::kList ? DiskOperation::kRead : operation);
  return found != slowdowns_.end() && now < found->second.until ? found->second.factor : 1;
}

void DiskFaults::ExhaustDescriptorsUntil(Duration until) {
  no_descriptors_until_ = std::max(no_descriptors_until_, until);
}

bool DiskFaults::TryTakeDescriptor(Duration now) {
  if (now >= no_descriptors_until_) return true;
  has_lacked_descriptors_ = true;
  return false;
}

void DiskFaults::OnProcessKilled() {
  fail_next_.clear();
  RestoreDescriptors();
}

}  // namespace rutile::sim
