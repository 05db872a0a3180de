#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/diagnostics/problem.h"
#include "base/ids.h"

namespace rutile::schedule {

// Tracks the regions that size checks find too large, and describes those that do not split.
//
// A region is reported once two consecutive checks have found it too large and the obstacle is
// known, because size estimates vary and most failed splits succeed on the next try.
//
// Not thread-safe: owned by RegionSplitter and used on its executor.
class OversizedRegions {
 public:
  bool Contains(RegionId region) const { return regions_.contains(region); }
  // Records that the current check has found a region too large. `version` is that of its epoch,
  // and `has_split_key` is false if it has only one key.
  void Add(RegionId region, std::uint64_t version, std::uint64_t bytes, bool has_split_key);
  // Records why the split of a region has failed.
  void OnSplitFailed(RegionId region, std::string error);
  // Ends the current check, and forgets the regions that it has not added. Returns at most one
  // warning for each kind of obstacle.
  std::vector<Problem> FinishCheck();

 private:
  struct Entry {
    std::uint64_t version = 0;
    std::uint64_t bytes = 0;
    bool has_split_key = false;
    std::string error = {};  // It is empty unless a split of this version has failed.
    std::uint64_t first_check = 0;
    std::uint64_t last_check = 0;
  };

  std::map<RegionId, Entry> regions_;
  std::uint64_t check_ = 0;  // The number of the current check.
};

}  // namespace rutile::schedule
