#pragma once

#include <cstdint>
#include <memory>

#include "base/random.h"
#include "base/time.h"
#include "client/gc/gc_coordinator.h"
#include "env/sim/world.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// Advances the GC safe point during a run. It runs the client::GcCoordinator that a server would
// run, but on a simulated machine of its own. Not thread-safe: it runs in the events of the
// simulated world.
class GcWorkload {
 public:
  struct Options {
    Duration interval = {};      // The time between GC rounds. Zero disables GC.
    Duration life = Seconds(2);  // The GC life time: how long overwritten versions stay readable.
    std::size_t batch_locks = 256;           // The maximum number of locks per scan request.
    Duration max_one_way = Milliseconds(1);  // The maximum network delay.
    Duration timeout = Seconds(2);  // Per attempt. A step of a round may take five times as long.
  };

  // `world` and `cluster` must outlive the workload, which must not be destroyed before the world
  // has stopped.
  GcWorkload(World& world, Cluster& cluster, const Options& options);

  void Start();
  // Stops advancing the safe point. A round that is just about to advance it may still do so.
  void Stop();
  // Returns the number of rounds that advanced the safe point.
  std::uint64_t raised() const { return raised_; }

 private:
  SeededRandom random_;
  ClientNetwork network_;
  std::uint64_t raised_ = 0;
  std::unique_ptr<client::GcCoordinator> coordinator_;  // Null if GC is disabled.
};

}  // namespace rutile::sim
