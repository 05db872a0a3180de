#pragma once

#include <cstddef>
#include <map>
#include <set>

#include "base/ids.h"

namespace rutile::placement {

// Chooses the regions for a store's next region report.
//
// Receivers keep what they have learned, so a report contains only the regions that have changed
// recently and a rotating share of the others. Reports can be lost, so each change is sent several
// times.
//
// Not thread-safe.
class RegionHeartbeatQueue {
 public:
  // The number of reports that contain a region after it has changed.
  static constexpr int kRepeats = 3;
  // Returns how many of a store's `replicas` each regular report covers, whether or not they have
  // changed.
  static std::size_t RotatingShare(std::size_t replicas);

  void OnChanged(RegionId region) { unreported_.insert(region); }
  // Returns the regions that have changed since the last call. For a regular report, it adds the
  // earlier changes that are still being repeated.
  std::set<RegionId> TakeDue(bool is_regular);

 private:
  std::set<RegionId> unreported_;
  std::map<RegionId, int> repeats_left_;  // The number of further reports for each region.
};

}  // namespace rutile::placement
