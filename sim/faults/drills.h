#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "sim/checkers/layout_checker.h"
#include "sim/faults/nemesis.h"
#include "sim/workloads/service_probe.h"

namespace rutile::sim {

// Tests what a cluster that has recovered promises. It waits until the layout is right and moves
// have stopped, and then injects one fault at a time, so that the outcome is known.
//
// Not thread-safe. It runs the world, so it must not be called from an event.
class Drills {
 public:
  struct Options {
    bool outages = false;   // Stops nodes and zones, and compares the result with the status.
    std::size_t links = 0;  // How often a link breaks, and how often a node freezes.
    bool unsatisfiable_rule = false;
  };
  struct Counts {
    std::uint64_t layouts = 0;
    std::uint64_t survived_outages = 0;
    std::uint64_t fatal_outages = 0;
    std::uint64_t link_faults = 0;  // Broken links and frozen nodes.
    std::uint64_t unsatisfiable_rules = 0;
  };

  // The references must outlive it, and no event may run after it is destroyed.
  Drills(World& world, Cluster& cluster, Nemesis& nemesis);

  // Returns the first broken promise. Without any drill in `options`, it only waits for the layout.
  // REQUIRES: the nemesis has stopped, and the nodes of `expected` are all members and intact.
  Status Run(const Options& options, const LayoutChecker::Options& expected);
  const Counts& counts() const { return counts_; }

 private:
  using Nodes = std::set<std::size_t>;

  // Polls until `find_obstacle` returns an empty string, and fails with its result after `limit`.
  Status Await(Duration limit, const std::function<std::string()>& find_obstacle);
  // Reads `regions_` from the leaders. Returns whether placement and all keys have one.
  bool FindRegions();
  // Waits until the layout is right, and no replica or leader has moved for `calm`.
  Status AwaitLayout(Duration calm);
  bool AllKeepQuorum(const Nodes& stopped) const;
  std::size_t AnyOf(const Nodes& nodes);
  const node::HealthMonitor& AnyHealth();
  std::set<StoreId> StoresOf(const Nodes& nodes) const;

  Status TestOutages();
  Status TestClaim(const std::string& level, const std::vector<Nodes>& domains);
  Status TestOutage(Nodes stopped);
  Status ExpectSurvival(const Nodes& stopped, const std::string& claim);
  Status TestLinkFault(bool freezes);
  Status TestUnsatisfiableRule();
  Status Failure(const std::string& what) const;

  World& world_;
  Cluster& cluster_;
  Nemesis& nemesis_;
  SeededRandom random_;
  ServiceProbe probe_;
  LayoutChecker::Options expected_;
  Nodes members_;
  std::vector<LedRegion> regions_;  // Placement's group, and then the user regions in key order.
  Counts counts_;
};

}  // namespace rutile::sim
