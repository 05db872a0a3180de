#include "schedule/testing/planned_world.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <utility>

namespace rutile::schedule {
namespace {

using Kind = Operator::Kind;
using StoreIndex = ClusterView::StoreIndex;

constexpr std::size_t kMaxProblems = 10;
constexpr std::uint32_t kMibPerStep = 320;  // This is 32 MiB per second.
constexpr std::size_t kStepsPerHour = 360;
constexpr std::uint64_t kCapacity = std::uint64_t{4} << 20;

}  // namespace

PlannedWorld::PlannedWorld(std::uint64_t seed, std::size_t stores, std::size_t regions,
                           std::uint32_t size_mib)
    : random_(seed) {
  view.stores.resize(stores);
  for (std::size_t i = 0; i < stores; ++i) {
    view.stores[i].labels["zone"] = std::to_string(i % 3);
    view.stores[i].capacity_mib = view.stores[i].free_mib = kCapacity;
  }
  view.regions.resize(regions);
  for (ClusterView::Region& region : view.regions) {
    region.size_mib = size_mib / 2 + static_cast<std::uint32_t>(random_.Below(size_mib + 1));
    region.count = region.voters = 3;
    region.leader = static_cast<std::uint8_t>(random_.Below(3));
    // Each zone gets one replica.
    for (std::size_t i = 0; i < 3; ++i) {
      const std::uint64_t stores_in_zone = (stores + 2 - i) / 3;
      region.stores[i] = static_cast<StoreIndex>(3 * random_.Below(stores_in_zone) + i);
    }
  }
}

void PlannedWorld::AddProblem(std::string what) {
  if (problems.size() < kMaxProblems) {
    problems.push_back("step " + std::to_string(steps) + ": " + std::move(what));
  }
}

std::size_t PlannedWorld::CountUnderReplicated() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(view.regions, [this](const ClusterView::Region& region) {
        return std::ranges::any_of(region.replicas(), [this](StoreIndex store) {
          return view.stores[store].state == ClusterView::Store::State::kDown;
        });
      }));
}

std::size_t PlannedWorld::CountZoneViolations() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(view.regions, [this](const ClusterView::Region& region) {
        std::set<placement::Labels> zones;
        for (const StoreIndex store : region.replicas()) zones.insert(view.stores[store].labels);
        return zones.size() < region.count;
      }));
}

void PlannedWorld::Execute(const Operator& op) {
  ClusterView::Region& region = view.regions[op.region];
  if (op.from != ClusterView::kNoStore && !region.IsOn(op.from))
    return AddProblem("the operator's source store has no replica");
  if (op.kind == Kind::kReplace) moved_mib += region.size_mib;
  region = After(region, op);
}

void PlannedWorld::Start(const std::vector<Operator>& ops) {
  op_count += ops.size();
  for (const Operator& op : ops) {
    const bool copies = op.kind == Kind::kAdd || op.kind == Kind::kReplace;
    const std::size_t left = copies ? 1 + view.regions[op.region].size_mib / kMibPerStep : 1;
    // Some completions are reported up to a minute late.
    const std::size_t late = random_.OneIn(10) ? random_.Below(7) : 0;
    running_.push_back({.op = op, .left = left + late});
  }
}

void PlannedWorld::Step() {
  ++steps;
  std::vector<Operator> in_progress;
  for (Running& one : running_) {
    if (--one.left == 0) {
      if (!random_.OneIn(100)) Execute(one.op);
    } else {
      in_progress.push_back(one.op);
    }
  }
  std::erase_if(running_, [](const Running& one) { return one.left == 0; });
  Planner planner(view, in_progress);
  Start(planner.Repair());
  Start(planner.Spread());
  Start(planner.Colocate());
  const double replicas = planner.ReplicaPotential();
  const std::vector<Operator> moves = planner.BalanceReplicas();
  if (!moves.empty() && planner.ReplicaPotential() >= replicas) {
    AddProblem("balancing has not reduced the replica imbalance");
  }
  Start(moves);
  const double leaders = planner.LeaderPotential();
  const std::vector<Operator> transfers = planner.BalanceLeaders();
  const bool all_lead = std::ranges::all_of(view.stores, [](const ClusterView::Store& store) {
    return store.state == ClusterView::Store::State::kUp && !store.is_disconnected &&
           !store.is_slow;
  });
  if (!transfers.empty() && all_lead && planner.LeaderPotential() >= leaders) {
    AddProblem("balancing has not reduced the leader imbalance");
  }
  Start(transfers);
}

bool PlannedWorld::Settle(std::size_t max_steps) {
  std::size_t idle_steps = 0;
  for (std::size_t i = 0; i < max_steps; ++i) {
    const std::size_t before = op_count;
    Step();
    idle_steps = op_count == before && running_.empty() ? idle_steps + 1 : 0;
    // The planner is stateless, so if it is idle now, it stays idle for the next hour.
    if (idle_steps == 2) {
      steps += kStepsPerHour;
      return true;
    }
  }
  return false;
}

double PlannedWorld::ReplicaImbalance() const {
  std::vector<double> mib(view.stores.size());
  for (const ClusterView::Region& region : view.regions) {
    for (const StoreIndex store : region.replicas()) mib[store] += region.size_mib;
  }
  std::map<placement::Labels, double> capacity, all;  // Both are keyed by zone.
  for (std::size_t i = 0; i < mib.size(); ++i) {
    const ClusterView::Store& store = view.stores[i];
    if (store.state != ClusterView::Store::State::kUp) continue;
    capacity[store.labels] += static_cast<double>(store.capacity_mib);
    all[store.labels] += mib[i];
  }
  double max_deviation = 0;
  for (std::size_t i = 0; i < mib.size(); ++i) {
    const ClusterView::Store& store = view.stores[i];
    if (store.state != ClusterView::Store::State::kUp) continue;
    const double share =
        all[store.labels] * static_cast<double>(store.capacity_mib) / capacity[store.labels];
    max_deviation = std::max(max_deviation, std::abs(mib[i] - share) / share);
  }
  return max_deviation;
}

double PlannedWorld::LeaderImbalance() const {
  std::vector<double> leaders(view.stores.size());
  for (const ClusterView::Region& region : view.regions) ++leaders[region.leader_store()];
  const auto mean = static_cast<double>(view.regions.size()) / static_cast<double>(leaders.size());
  double max_deviation = 0;
  for (const double count : leaders)
    max_deviation = std::max(max_deviation, std::abs(count - mean) / mean);
  return max_deviation;
}

}  // namespace rutile::schedule
