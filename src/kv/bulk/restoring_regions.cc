#include "kv/bulk/restoring_regions.h"

namespace rutile::kv {

void RestoringRegions::BeginDownload(RegionId region) {
  const Instant now = clock_.Now();
  MutexLock lock(mutex_);
  if (now >= next_sweep_) {
    next_sweep_ = now + Seconds(1);
    std::erase_if(regions_, [now](const auto& entry) { return !entry.second.IsRestoring(now); });
  }
  ++regions_[region].downloads;
}

void RestoringRegions::EndDownload(RegionId region) {
  const Instant now = clock_.Now();
  MutexLock lock(mutex_);
  State& state = regions_[region];
  --state.downloads;
  state.until = now + kGracePeriod;
}

bool RestoringRegions::Contains(RegionId region) const {
  const Instant now = clock_.Now();
  MutexLock lock(mutex_);
  const auto found = regions_.find(region);
  return found != regions_.end() && found->second.IsRestoring(now);
}

}  // namespace rutile::kv
