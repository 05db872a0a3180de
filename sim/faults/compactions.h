#pragma once

#include <cstdint>

#include "base/random.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/sim/world.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// Triggers compactions at random times, as RocksDB does on its own. Each one covers a random range
// of the write CF on one node. The GC compaction filter therefore drops versions gradually and at
// different times on each node, and they reappear if the compaction's result was not persisted.
// Runs on the simulation thread.
class Compactions {
 public:
  struct Options {
    Duration interval = {};  // The mean time between compactions; zero disables them.
  };

  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  Compactions(World& world, Cluster& cluster, const Options& options, std::uint64_t seed);

  void Start();

 private:
  void ScheduleNext();
  void Compact(std::size_t node);
  // Returns a random range of the write CF. Its bounds may fall between two versions of a key.
  engine::Bounds RandomRange(const engine::Snapshot& snapshot);

  World& world_;
  Cluster& cluster_;
  const Options options_;
  SeededRandom random_;  // Separate from the world's, so other random choices are unaffected.
};

}  // namespace rutile::sim
