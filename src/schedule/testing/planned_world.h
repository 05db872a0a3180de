#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/random.h"
#include "schedule/plan/planner.h"

namespace rutile::schedule {

// A cluster without nodes: what a planner orders takes the time that its bytes need, and sometimes
// fails. After each step it is checked that no order makes things worse.
class PlannedWorld {
 public:
  PlannedWorld(std::uint64_t seed, std::size_t stores, std::size_t regions, std::uint32_t size_mib);

  Picture picture = {};

  // Ten seconds: the planner is asked once.
  void Step();
  // Until nothing was ordered for an hour; false: not within the limit.
  bool Settle(std::size_t most_steps);

  // What went wrong; empty: nothing.
  std::vector<std::string> problems = {};
  double moved_mib = 0;
  std::size_t steps = 0;
  std::size_t ordered = 0;
  std::size_t under_way() const { return running_.size(); }
  // How many regions lack a voter that lives.
  std::size_t CountWounded() const;
  // How many have two replicas in one zone.
  std::size_t CountCrowded() const;
  // The most that a store is above or below its share of its zone, in parts of that share.
  double Spread() const;
  double LeaderSpread() const;

 private:
  struct Running {
    Order order = {};
    std::size_t left = 0;  // Steps.
  };
  void Problem(std::string what);
  void Begin(const std::vector<Order>& orders);
  void Carry(const Order& order);

  SeededRandom random_;
  std::vector<Running> running_;
};

}  // namespace rutile::schedule
