#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "store/load_samples.h"

namespace rutile::schedule {

// The load of one region over one period. All rates are per second.
struct HotRange {
  RegionId region = {};
  double reads = 0;
  double writes = 0;
  double bytes = 0;
  double cpus = 0;  // The number of CPUs that the load keeps busy.
  // The hot key that causes at least half of the load, if there is one, and its request rate. A
  // split would not help such a region.
  std::optional<std::string> key = {};
  double key_requests = 0;
  // It is set if the region should be split at this key now.
  std::optional<std::string> split_at = {};
};

// Finds the hottest regions and their split keys, like TiKV's load-based split.
//
// A region is split once it has been hot for a minute and the same split key would have balanced
// its load all that time. Neither a burst nor a load that moves through the key range causes a
// split.
//
// Not thread-safe.
class HotRanges {
 public:
  static constexpr Duration kMinHotDuration = Seconds(60);

  // A region is hot if it keeps at least `hot_cpus` CPUs busy. Zero disables splitting.
  explicit HotRanges(double hot_cpus) : hot_cpus_(hot_cpus) {}

  // Processes the samples of one period. Returns the regions that have enough samples, hottest
  // first.
  std::vector<HotRange> Analyze(store::LoadSamples::Batch taken, Duration period);

 private:
  struct Candidate {
    std::string split_key = {};
    Duration held = {};  // How long the region has been hot with this split key.
  };

  const double hot_cpus_;
  std::map<RegionId, Candidate> candidates_;
};

}  // namespace rutile::schedule
