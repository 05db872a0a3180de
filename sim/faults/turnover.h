#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "base/random.h"
#include "base/time.h"
#include "env/sim/world.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// Has nodes come and go, whatever else goes on just then: one joins, one drains and serves on, one
// is to leave for good. What becomes of their replicas is the balancer's business.
class Turnover {
 public:
  struct Options {
    bool joins = false;   // The machines that are no founders.
    bool drains = false;  // Any founder, for a while.
    bool leaves = false;  // Another one.
  };

  // World and cluster outlive it, and it outlives the world's events.
  Turnover(World& world, Cluster& cluster, const Options& options, std::uint64_t seed);

  // All of it begins within `span`.
  void Start(Duration span);
  // Who drains serves again.
  void Stop();
  // Those of them that are down will never be back.
  void GiveUp(const std::set<std::size_t>& nodes);
  // Nodes that are none of the cluster: not yet, or no more.
  std::set<std::size_t> Away() const;
  // Which node is not yet what it was told to be; empty: all are.
  std::string Missing() const;

 private:
  void Later(Duration delay, Task task);
  // Says again what nodes are to be until they are: an order may be lost, and an old one come late.
  void Insist();
  placement::StoreState StateOf(std::size_t node) const;

  World& world_;
  Cluster& cluster_;
  const Options options_;
  SeededRandom random_;  // Its own: the run is the same without it.
  std::map<std::size_t, placement::StoreState> wanted_;
  std::size_t drains_ = 0;
};

}  // namespace rutile::sim
