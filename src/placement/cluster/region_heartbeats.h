#pragma once

#include <cstddef>
#include <map>
#include <set>

#include "base/ids.h"

namespace rutile::placement {

// Which of its regions a store tells placement's members, who keep what they were told: those that
// have changed lately, and a share of the others. A report may be lost, so each change is in
// several.
//
// Not thread-safe.
class ToldRegions {
 public:
  // Each is in so many reports after a change.
  static constexpr int kRepeats = 3;
  // How many of so many replicas have their turn in a regular report, changed or not.
  static std::size_t ShareOf(std::size_t replicas);

  void OnChanged(RegionId region) { untold_.insert(region); }
  // What has changed since the last call. `is_regular`: and what is to be repeated.
  std::set<RegionId> Take(bool is_regular);

 private:
  std::set<RegionId> untold_;
  std::map<RegionId, int> repeats_;  // That are left.
};

}  // namespace rutile::placement
