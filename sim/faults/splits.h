#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/random.h"
#include "base/time.h"
#include "env/sim/world.h"
#include "sim/cluster/cluster.h"
#include "store/region/region.h"

namespace rutile::sim {

// Splits and merges user regions at random times, concurrently with the faults. It splits at
// existing keys, as a size-based split would. Runs on the simulation thread.
class Splits {
 public:
  struct Options {
    // The mean time between attempts, each on a random node. Zero disables splits and merges.
    Duration interval = {};
    // A node that has this many user regions splits no more.
    std::size_t max_regions = 0;
    // The percentage of attempts that merge regions instead of splitting one.
    std::uint64_t merge_percent = 0;
  };

  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  Splits(World& world, Cluster& cluster, const Options& options, std::uint64_t seed);

  void Start();
  void Stop() { stopped_ = true; }

 private:
  void ScheduleNext();
  void Split(std::size_t node);
  void Merge(std::size_t node);
  std::optional<std::string> RandomSplitKey(const engine::Snapshot& snapshot,
                                            const store::Region& region);

  World& world_;
  Cluster& cluster_;
  const Options options_;
  SeededRandom random_;  // Separate from the world's, so other random choices are unaffected.
  bool stopped_ = false;
};

}  // namespace rutile::sim
