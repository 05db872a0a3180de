#include "placement/cluster/region_heartbeats.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace rutile::placement {

std::size_t ToldRegions::ShareOf(std::size_t replicas) {
  // All in half a minute; of many thousands in two minutes, or an idle node would do little else.
  constexpr std::size_t kShares = 30, kLeast = 30, kMost = 200, kMostShares = 120;
  return std::max(std::clamp(replicas / kShares, kLeast, kMost), replicas / kMostShares);
}

std::set<RegionId> ToldRegions::Take(bool is_regular) {
  std::set<RegionId> due = untold_;
  for (auto next = repeats_.begin(); is_regular && next != repeats_.end();) {
    due.insert(next->first);
    next = --next->second == 0 ? repeats_.erase(next) : std::next(next);
  }
  for (const RegionId region : std::exchange(untold_, {})) repeats_[region] = kRepeats - 1;
  return due;
}

}  // namespace rutile::placement
