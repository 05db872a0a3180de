#include "schedule/testing/planned_world.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <utility>

namespace rutile::schedule {
namespace {

using Kind = Order::Kind;
using StoreIndex = Picture::StoreIndex;

constexpr std::size_t kMostProblems = 10;
constexpr std::uint32_t kMibPerStep = 320;  // 32 MiB a second.
constexpr std::size_t kHourOfSteps = 360;
constexpr std::uint64_t kCapacity = std::uint64_t{4} << 20;

}  // namespace

PlannedWorld::PlannedWorld(std::uint64_t seed, std::size_t stores, std::size_t regions,
                           std::uint32_t size_mib)
    : random_(seed) {
  picture.stores.resize(stores);
  for (std::size_t i = 0; i < stores; ++i) {
    picture.stores[i].zone = static_cast<std::uint16_t>(i % 3);
    picture.stores[i].capacity_mib = picture.stores[i].free_mib = kCapacity;
  }
  picture.regions.resize(regions);
  for (Picture::Region& region : picture.regions) {
    region.size_mib = size_mib / 2 + static_cast<std::uint32_t>(random_.Below(size_mib + 1));
    region.count = region.voters = 3;
    region.leader = static_cast<std::uint8_t>(random_.Below(3));
    // One in each zone.
    for (std::size_t i = 0; i < 3; ++i) {
      const std::uint64_t a_zone = (stores + 2 - i) / 3;
      region.stores[i] = static_cast<StoreIndex>(3 * random_.Below(a_zone) + i);
    }
  }
}

void PlannedWorld::Problem(std::string what) {
  if (problems.size() < kMostProblems) {
    problems.push_back("step " + std::to_string(steps) + ": " + std::move(what));
  }
}

std::size_t PlannedWorld::CountWounded() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(picture.regions, [this](const Picture::Region& region) {
        return std::ranges::any_of(region.replicas(), [this](StoreIndex store) {
          return picture.stores[store].state == Picture::Store::State::kDead;
        });
      }));
}

std::size_t PlannedWorld::CountCrowded() const {
  return static_cast<std::size_t>(
      std::ranges::count_if(picture.regions, [this](const Picture::Region& region) {
        std::set<std::uint16_t> zones;
        for (const StoreIndex store : region.replicas()) zones.insert(picture.stores[store].zone);
        return zones.size() < region.count;
      }));
}

void PlannedWorld::Carry(const Order& order) {
  Picture::Region& region = picture.regions[order.region];
  const auto at = [&region](StoreIndex store) {
    return std::find(region.stores.begin(), region.stores.begin() + region.count, store);
  };
  if (order.kind == Kind::kLead) {
    region.leader = static_cast<std::uint8_t>(at(order.to) - region.stores.begin());
    return;
  }
  if (order.kind == Kind::kAdd) {
    region.stores[region.count++] = order.to;
    ++region.voters;
    return;
  }
  const auto from = at(order.from);
  if (from == region.stores.begin() + region.count) return Problem("no replica where it is taken");
  const StoreIndex leading = region.leading();
  if (order.kind == Kind::kReplace) {
    *from = order.to;
    moved_mib += region.size_mib;
  } else {
    std::copy(from + 1, region.stores.begin() + region.count, from);
    --region.count;
    --region.voters;
  }
  // Somebody else leads when the leader goes.
  const auto leader = at(leading);
  const bool is_gone = leader == region.stores.begin() + region.count;
  region.leader = is_gone ? 0 : static_cast<std::uint8_t>(leader - region.stores.begin());
}

void PlannedWorld::Begin(const std::vector<Order>& orders) {
  ordered += orders.size();
  for (const Order& order : orders) {
    const bool copies = order.kind == Kind::kAdd || order.kind == Kind::kReplace;
    const std::size_t left = copies ? 1 + picture.regions[order.region].size_mib / kMibPerStep : 1;
    // Some are heard of up to a minute after their end.
    const std::size_t late = random_.OneIn(10) ? random_.Below(7) : 0;
    running_.push_back({.order = order, .left = left + late});
  }
}

void PlannedWorld::Step() {
  ++steps;
  std::vector<Order> under_way;
  for (Running& one : running_) {
    if (--one.left == 0) {
      if (!random_.OneIn(100)) Carry(one.order);
    } else {
      under_way.push_back(one.order);
    }
  }
  std::erase_if(running_, [](const Running& one) { return one.left == 0; });
  Planner planner(picture, under_way);
  Begin(planner.Heal());
  Begin(planner.SpreadOverZones());
  const double replicas = planner.ReplicaPotential();
  const std::vector<Order> moves = planner.SpreadReplicas();
  if (!moves.empty() && planner.ReplicaPotential() >= replicas) {
    Problem("replicas are spread worse than before");
  }
  Begin(moves);
  const double leaders = planner.LeaderPotential();
  const std::vector<Order> transfers = planner.SpreadLeaders();
  const bool all_lead = std::ranges::all_of(picture.stores, [](const Picture::Store& store) {
    return store.state == Picture::Store::State::kUp && !store.is_silent && !store.is_slow;
  });
  if (!transfers.empty() && all_lead && planner.LeaderPotential() >= leaders) {
    Problem("leaders are spread worse than before");
  }
  Begin(transfers);
}

bool PlannedWorld::Settle(std::size_t most_steps) {
  std::size_t silent = 0;
  for (std::size_t i = 0; i < most_steps; ++i) {
    const std::size_t before = ordered;
    Step();
    silent = ordered == before && running_.empty() ? silent + 1 : 0;
    // It has no memory: what it does not want now it does not want in an hour.
    if (silent == 2) {
      steps += kHourOfSteps;
      return true;
    }
  }
  return false;
}

double PlannedWorld::Spread() const {
  std::vector<double> mib(picture.stores.size());
  for (const Picture::Region& region : picture.regions) {
    for (const StoreIndex store : region.replicas()) mib[store] += region.size_mib;
  }
  std::map<std::uint16_t, double> capacity, all;  // By zone.
  for (std::size_t i = 0; i < mib.size(); ++i) {
    const Picture::Store& store = picture.stores[i];
    if (store.state != Picture::Store::State::kUp) continue;
    capacity[store.zone] += static_cast<double>(store.capacity_mib);
    all[store.zone] += mib[i];
  }
  double most = 0;
  for (std::size_t i = 0; i < mib.size(); ++i) {
    const Picture::Store& store = picture.stores[i];
    if (store.state != Picture::Store::State::kUp) continue;
    const double share =
        all[store.zone] * static_cast<double>(store.capacity_mib) / capacity[store.zone];
    most = std::max(most, std::abs(mib[i] - share) / share);
  }
  return most;
}

double PlannedWorld::LeaderSpread() const {
  std::vector<double> leaders(picture.stores.size());
  for (const Picture::Region& region : picture.regions) ++leaders[region.leading()];
  const auto mean =
      static_cast<double>(picture.regions.size()) / static_cast<double>(leaders.size());
  double most = 0;
  for (const double count : leaders) most = std::max(most, std::abs(count - mean) / mean);
  return most;
}

}  // namespace rutile::schedule
