#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/random.h"
#include "schedule/plan/planner.h"

namespace rutile::schedule {

// A model of a cluster for testing the Planner in virtual time. Operators take time in proportion
// to their region's size and sometimes fail. Each step checks that balancing lowers the potentials.
class PlannedWorld {
 public:
  PlannedWorld(std::uint64_t seed, std::size_t stores, std::size_t regions, std::uint32_t size_mib);

  ClusterView view = {};

  // Simulates ten seconds and runs the planner once.
  void Step();
  // Runs until the planner is idle, and then counts another hour. Returns false if it is not idle
  // within `max_steps`.
  bool Settle(std::size_t max_steps);

  // The violations that were found.
  std::vector<std::string> problems = {};
  double moved_mib = 0;
  std::size_t steps = 0;
  std::size_t op_count = 0;  // The number of operators that were started.
  std::size_t in_progress() const { return running_.size(); }
  // Returns the number of regions with a replica on a store that is down.
  std::size_t CountUnderReplicated() const;
  // Returns the number of regions with two replicas in one zone.
  std::size_t CountZoneViolations() const;
  // Returns the largest relative deviation of a store from its fair share of its zone's data.
  double ReplicaImbalance() const;
  // Returns the largest relative deviation of a store from the mean number of leaders.
  double LeaderImbalance() const;

 private:
  struct Running {
    Operator op = {};
    std::size_t left = 0;  // The number of steps until it finishes.
  };
  void AddProblem(std::string what);
  void Start(const std::vector<Operator>& ops);
  void Execute(const Operator& op);

  SeededRandom random_;
  std::vector<Running> running_;
};

}  // namespace rutile::schedule
