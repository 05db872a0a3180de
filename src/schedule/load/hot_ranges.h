#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "store/load_samples.h"

namespace rutile::schedule {

// The load of one region over one period. Rates are for a second.
struct HotRange {
  RegionId region = {};
  double reads = 0;
  double writes = 0;
  double bytes = 0;
  double processors = 0;  // That it keeps busy.
  // The one key that has half of that or more, and its requests. No split would help.
  std::optional<std::string> key = {};
  double key_requests = 0;
  std::optional<std::string> split_at = {};  // It is time to.
};

// Finds the regions that take the most work, and where to split them. A region is split when it has
// been hot for a minute, and one and the same border would have halved its load all that time. So a
// burst splits nothing, and neither does a load that moves along the keys.
//
// Not thread-safe.
class HotRanges {
 public:
  static constexpr Duration kHotFor = Seconds(60);

  // A region is hot when it keeps so many processors busy; zero: none is.
  explicit HotRanges(double hot_from) : hot_from_(hot_from) {}

  // Of the next period: the regions with enough samples to tell, the busiest first.
  std::vector<HotRange> Look(store::LoadSamples::Taken taken, Duration period);

 private:
  struct Candidate {
    std::string border = {};
    Duration held = {};
  };

  const double hot_from_;
  std::map<RegionId, Candidate> candidates_;
};

}  // namespace rutile::schedule
