#include "store/lifecycle/activity_log.h"

namespace rutile::store {

std::uint64_t ActivityLog::Record(RegionId region) {
  MutexLock lock(mutex_);
  const std::uint64_t period = period_.load();
  by_period_.erase(std::pair(std::exchange(periods_[region], period), region));
  by_period_.emplace(period, region);
  return period;
}

std::vector<RegionId> ActivityLog::ListSince(std::uint64_t* cursor) {
  std::vector<RegionId> regions;
  MutexLock lock(mutex_);
  auto next = by_period_.lower_bound(std::pair(*cursor, RegionId()));
  for (; next != by_period_.end(); ++next) regions.push_back(next->second);
  *cursor = ++period_;
  return regions;
}

}  // namespace rutile::store
