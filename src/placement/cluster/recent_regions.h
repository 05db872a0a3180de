#pragma once

#include <map>
#include <set>

#include "base/ids.h"
#include "base/time.h"

namespace rutile::placement {

// A set of regions, each of which expires `retention` after it was last recorded.
//
// Not thread-safe.
class RecentRegions {
 public:
  explicit RecentRegions(Duration retention) : retention_(retention) {}

  void Record(RegionId region, Instant now) { expiry_[region] = now + retention_; }
  void Expire(Instant now) {
    std::erase_if(expiry_, [now](const auto& entry) { return entry.second <= now; });
  }
  std::set<RegionId> All() const {
    std::set<RegionId> all;
    for (const auto& [region, expiry] : expiry_) all.insert(all.end(), region);
    return all;
  }

 private:
  const Duration retention_;
  std::map<RegionId, Instant> expiry_;
};

}  // namespace rutile::placement
