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

// Changes the set of nodes concurrently with the faults: new nodes join, one node is drained for a
// while, and one is decommissioned. It only sets store states in placement; the balancer moves the
// replicas. Runs on the simulation thread.
class Turnover {
 public:
  struct Options {
    bool joins = false;   // All nodes that are not founders join.
    bool drains = false;  // A random founder is drained temporarily.
    bool leaves = false;  // Another founder is decommissioned.
  };

  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  Turnover(World& world, Cluster& cluster, const Options& options, std::uint64_t seed);

  // Schedules all changes to begin within `span`.
  void Start(Duration span);
  // Returns the drained node to service. Reconciliation continues.
  void Stop();
  // Marks those of `nodes` that are down as tombstones, because they will never come back.
  void Tombstone(const std::set<std::size_t>& nodes);
  // Returns the nodes that have not joined yet or are tombstones.
  std::set<std::size_t> NonMembers() const;
  bool IsLeaving(std::size_t node) const {
    return wanted_.contains(node) && wanted_.at(node) == placement::StoreState::kDecommissioning;
  }
  // Describes a node that has not reached its target state. Returns an empty string if all have.
  std::string DescribePending() const;

 private:
  // Periodically requests the target state of each node that is not in it. A request may be lost,
  // and an old one may arrive late.
  void Reconcile();
  placement::StoreState StateOf(std::size_t node) const;

  World& world_;
  Cluster& cluster_;
  const Options options_;
  SeededRandom random_;  // Separate from the world's, so other random choices are unaffected.
  std::map<std::size_t, placement::StoreState> wanted_;  // The target state of each node.
  std::size_t drained_node_ = 0;
};

}  // namespace rutile::sim
