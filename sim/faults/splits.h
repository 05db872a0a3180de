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

// Cuts regions into parts now and then, at keys that are there, as they would be when they had
// grown: whatever else goes on just then.
class Splits {
 public:
  struct Options {
    Duration interval = {};           // Between two tries, on any node; zero: there are none.
    std::size_t most_regions = 0;     // Of users' keys; with so many on a node it cuts none.
    std::uint64_t merge_percent = 0;  // Of the tries: a region is merged into the next instead.
  };

  // World and cluster outlive it, and it outlives the world's events.
  Splits(World& world, Cluster& cluster, const Options& options, std::uint64_t seed);

  void Start();
  void Stop() { stopped_ = true; }

 private:
  void Next();
  void Split(std::size_t node);
  void Merge(std::size_t node);
  std::optional<std::string> AnyKey(const engine::Snapshot& snapshot, const store::Region& region);

  World& world_;
  Cluster& cluster_;
  const Options options_;
  SeededRandom random_;  // Its own: the run is the same without it.
  bool stopped_ = false;
};

}  // namespace rutile::sim
