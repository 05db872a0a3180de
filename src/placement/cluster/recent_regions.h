#pragma once

#include <map>
#include <set>

#include "base/ids.h"
#include "base/time.h"

namespace rutile::placement {

// Regions, each of which is forgotten some time after it was last noted. The owner guards it.
class RecentRegions {
 public:
  explicit RecentRegions(Duration memory) : memory_(memory) {}

  void Note(RegionId region, Instant now) { until_[region] = now + memory_; }
  void Expire(Instant now) {
    std::erase_if(until_, [now](const auto& one) { return one.second <= now; });
  }
  std::set<RegionId> All() const {
    std::set<RegionId> all;
    for (const auto& [region, until] : until_) all.insert(all.end(), region);
    return all;
  }

 private:
  const Duration memory_;
  std::map<RegionId, Instant> until_;
};

}  // namespace rutile::placement
