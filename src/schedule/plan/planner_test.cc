#include "schedule/plan/planner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "schedule/testing/planned_world.h"

namespace rutile::schedule {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;
using ViewStoreState = ClusterView::Store::State;

constexpr std::size_t kStores = 30;
constexpr std::size_t kRegions = 3000;
constexpr std::uint32_t kSize = 256;
constexpr std::size_t kDay = 8640;

class PlannerTest : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  PlannedWorld world_{GetParam(), kStores, kRegions, kSize};

  void Settle() {
    ASSERT_TRUE(world_.Settle(kDay)) << world_.op_count << " operators";
    ASSERT_THAT(world_.problems, IsEmpty());
  }
  void Join(std::size_t count, std::uint64_t times_capacity = 1) {
    for (std::size_t i = 0; i < count; ++i) {
      ClusterView::Store store = world_.view.stores[i];
      store.capacity_mib *= times_capacity;
      store.free_mib *= times_capacity;
      world_.view.stores.push_back(store);
    }
  }
};

TEST_P(PlannerTest, RandomPlacementBecomesBalanced) {
  Settle();
  EXPECT_LT(world_.ReplicaImbalance(), 0.05);
  EXPECT_LT(world_.LeaderImbalance(), 0.08);
}

TEST_P(PlannerTest, SharesFollowTheWeightsAndZeroEmptiesAStore) {
  std::vector<ClusterView::Store>& stores = world_.view.stores;
  stores[0].region_weight = stores[1].leader_weight = 0;
  stores[3].region_weight = stores[4].leader_weight = 2;
  Settle();
  std::vector<double> mib(kStores), leaders(kStores);
  for (const ClusterView::Region& region : world_.view.regions) {
    for (const ClusterView::StoreIndex store : region.replicas()) mib[store] += region.size_mib;
    ++leaders[region.leader_store()];
  }
  EXPECT_EQ(mib[0], 0);
  EXPECT_EQ(leaders[1], 0);
  EXPECT_NEAR(mib[3] / mib[6], 2, 0.15);
  EXPECT_NEAR(leaders[4] / leaders[7], 2, 0.15);
}

TEST_P(PlannerTest, BalancingEndsWithRandomWeights) {
  world_ = PlannedWorld(GetParam(), 9, 300, kSize);
  SeededRandom random(GetParam());
  for (ClusterView::Store& store : world_.view.stores) {
    store.leader_weight = static_cast<double>(random.Below(8)) / 2;
    store.region_weight = static_cast<double>(random.Below(8)) / 2;
  }
  Settle();
}

TEST_P(PlannerTest, MovesAndRepairsHaveSeparateLimitsThatCountThoseInProgress) {
  Join(3);
  world_.view.stores[5].state = ViewStoreState::kDown;
  const ScheduleLimits limits{.moves = 2, .repairs = 3};
  const std::vector<Operator> repairs = Planner(world_.view, {}, limits).Repair();
  EXPECT_EQ(repairs.size(), 3U);
  EXPECT_THAT(Planner(world_.view, repairs, limits).Repair(), IsEmpty());
  EXPECT_EQ(Planner(world_.view, repairs, limits).BalanceReplicas().size(), 2U);
  world_.view.stores[5].state = ViewStoreState::kUp;
  const std::vector<Operator> moves = Planner(world_.view, {}, limits).BalanceReplicas();
  EXPECT_THAT(Planner(world_.view, moves, limits).BalanceReplicas(), IsEmpty());
}

TEST_P(PlannerTest, TheLeaderLimitSlowsBalancingButNoEviction) {
  world_ = PlannedWorld(GetParam(), 3, 90, kSize);
  for (ClusterView::Region& region : world_.view.regions) region.leader = 0;
  for (const std::uint64_t limit : {0U, 1U, 20U}) {
    EXPECT_EQ(Planner(world_.view, {}, {.transfers = limit}).BalanceLeaders().size(), limit);
  }
  world_.view.stores[0].state = ViewStoreState::kDraining;
  EXPECT_EQ(Planner(world_.view, {}, {.transfers = 0}).BalanceLeaders().size(), 4U);
}

TEST_P(PlannerTest, OnlyRegionsUpToTheMergeSizeMerge) {
  world_ = PlannedWorld(GetParam(), 3, 2, kSize);
  for (ClusterView::Region& region : world_.view.regions) {
    region.size_mib = 80;
    region.may_merge = true;
  }
  EXPECT_THAT(Planner(world_.view, {}, {.merge_mib = 79}).Merge(200), IsEmpty());
  EXPECT_EQ(Planner(world_.view, {}, {.merge_mib = 80}).Merge(200).size(), 1U);
}

TEST_P(PlannerTest, SmallRegionsAreBalancedWhileMergingIsOff) {
  Join(1);
  for (ClusterView::Region& region : world_.view.regions) region.may_merge = true;
  Planner planner(world_.view, {}, {.merges = 0});
  EXPECT_THAT(planner.Merge(100 * kSize), IsEmpty());
  EXPECT_FALSE(planner.BalanceReplicas().empty());
}

TEST_P(PlannerTest, ANewStoreGetsItsShareAndLittleElseMoves) {
  Settle();
  world_.moved_mib = 0;
  Join(1);
  Settle();
  EXPECT_LT(world_.ReplicaImbalance(), 0.05);
  // Each region has one replica in each of three zones, and one zone now has an additional store.
  const double share = 1.0 * kRegions * kSize / (kStores / 3 + 1);
  EXPECT_LT(world_.moved_mib, 1.1 * share);
  EXPECT_GT(world_.moved_mib, 0.8 * share);
}

TEST_P(PlannerTest, LargerDisksGetMore) {
  Join(3, /*times_capacity=*/4);
  Settle();
  EXPECT_LT(world_.ReplicaImbalance(), 0.08);
}

TEST_P(PlannerTest, ReplicasOfADownStoreAreReplaced) {
  Settle();
  const std::size_t before = world_.CountUnderReplicated();
  EXPECT_EQ(before, 0u);
  world_.view.stores[7].state = ViewStoreState::kDown;
  EXPECT_GT(world_.CountUnderReplicated(), 200u);
  Settle();
  EXPECT_EQ(world_.CountUnderReplicated(), 0u);
  EXPECT_LT(world_.ReplicaImbalance(), 0.06);
}

TEST_P(PlannerTest, RepairWaitsForQuotaInTheRightZone) {
  world_.view.stores[7].state = ViewStoreState::kDown;
  const std::vector<Operator> ops = Planner(world_.view, {}).Repair();
  ASSERT_FALSE(ops.empty());
  for (const Operator& op : ops) {
    EXPECT_EQ(world_.view.stores[op.to].labels, world_.view.stores[7].labels);
  }
}

TEST_P(PlannerTest, ReplicasThatShareAZoneMoveApart) {
  for (std::size_t i = 0; i < kStores; ++i) {
    world_.view.stores[i].labels["zone"] = std::to_string(i / (kStores / 3));
  }
  ASSERT_GT(world_.CountZoneViolations(), kRegions / 2);
  Settle();
  EXPECT_EQ(world_.CountZoneViolations(), 0u);
}

TEST_P(PlannerTest, ManyNewStoresFillConcurrently) {
  Settle();
  Join(12);
  std::set<ClusterView::StoreIndex> targets;
  for (const Operator& op : Planner(world_.view, {}).BalanceReplicas()) targets.insert(op.to);
  EXPECT_EQ(targets.size(), 12u);
}

TEST_P(PlannerTest, DecommissioningStoreIsEmptied) {
  world_.view.stores[3].state = ViewStoreState::kDecommissioning;
  Settle();
  for (const ClusterView::Region& region : world_.view.regions) {
    ASSERT_EQ(std::ranges::count(region.replicas(), 3), 0);
  }
}

TEST_P(PlannerTest, DrainingStoreLosesItsLeaders) {
  world_.view.stores[3].state = ViewStoreState::kDraining;
  Settle();
  for (const ClusterView::Region& region : world_.view.regions) ASSERT_NE(region.leader_store(), 3);
}

TEST_P(PlannerTest, SlowStoreKeepsItsLeadersAndGetsNoReplicas) {
  Settle();
  world_.view.stores[7].state = ViewStoreState::kDown;
  world_.view.stores[4].is_slow = true;
  Planner planner(world_.view, {});
  const std::vector<Operator> repair_ops = planner.Repair();
  ASSERT_FALSE(repair_ops.empty());
  EXPECT_TRUE(std::ranges::none_of(repair_ops, [](const Operator& op) { return op.to == 4; }));
  EXPECT_THAT(planner.BalanceLeaders(), IsEmpty());
}

TEST_P(PlannerTest, NothingIsDoneWithoutAQuorum) {
  for (ClusterView::Store& store : world_.view.stores) store.state = ViewStoreState::kDown;
  for (std::size_t i = 0; i < 3; ++i) world_.view.stores[i].state = ViewStoreState::kUp;
  Planner planner(world_.view, {});
  for (const Operator& op : planner.Repair()) {
    std::size_t live = 0;
    for (const auto store : world_.view.regions[op.region].replicas()) live += store < 3;
    EXPECT_GE(live, 2u);
  }
  EXPECT_GT(planner.without_quorum(), 0u);
}

// Stores join, fail, drain, return and are decommissioned, and the hot regions change every hour.
TEST_P(PlannerTest, ConvergesAfterADayOfChanges) {
  constexpr std::size_t kStepsAnHour = 360;
  constexpr std::size_t kHot = 20;
  SeededRandom random(GetParam());
  std::vector<std::size_t> hot;
  for (std::size_t hour = 0; hour < 24; ++hour) {
    for (const std::size_t region : hot) world_.view.regions[region].load = 0;
    hot.clear();
    for (std::size_t i = 0; i < kHot; ++i) {
      hot.push_back(random.Below(kRegions));
      world_.view.regions[hot.back()].load = 300;
    }
    ClusterView::Store& store = world_.view.stores[hour];
    switch (hour % 6) {
      case 0: Join(1); break;
      case 1: store.state = ViewStoreState::kDown; break;
      case 2: store.state = ViewStoreState::kDraining; break;
      case 3: world_.view.stores[hour - 1].state = ViewStoreState::kUp; break;
      case 4: store.state = ViewStoreState::kDecommissioning; break;
      default: break;
    }
    world_.Settle(kStepsAnHour);
  }
  Settle();
  EXPECT_EQ(world_.CountUnderReplicated(), 0u);
  std::map<ClusterView::StoreIndex, std::size_t> led;
  for (const std::size_t region : hot) ++led[world_.view.regions[region].leader_store()];
  for (const auto& [store, count] : led) EXPECT_LE(count, 3u) << "hot regions on store " << store;
}

// An administrator has added learners, so every store already has a replica of each region.
TEST(Planner, LearnersDoNotBlockADecommission) {
  ClusterView view{.stores =
                       std::vector<ClusterView::Store>(4, {.capacity_mib = 1000, .free_mib = 900})};
  view.stores[3].state = ViewStoreState::kDecommissioning;
  view.regions = {{.size_mib = 10, .count = 4, .voters = 3, .stores = {0, 1, 3, 2}},
                  {.size_mib = 10, .count = 4, .voters = 3, .stores = {0, 1, 2, 3}}};
  EXPECT_THAT(Planner(view, {}).Repair(),
              UnorderedElementsAre(
                  Operator{.kind = Operator::Kind::kReplace, .region = 0, .from = 3, .to = 2},
                  Operator{.kind = Operator::Kind::kRemove, .region = 1, .from = 3}));
}

TEST_P(PlannerTest, AStoreWithAnUnhealthyDiskLosesItsLeadersAndGetsNoReplicas) {
  Settle();
  world_.view.stores[7].state = ViewStoreState::kDown;
  world_.view.stores[4].has_unhealthy_disk = true;
  Planner planner(world_.view, {});
  const std::vector<Operator> repair_ops = planner.Repair();
  ASSERT_FALSE(repair_ops.empty());
  EXPECT_EQ(std::ranges::count(repair_ops, 4, &Operator::to), 0);
  const std::vector<Operator> transfers = planner.BalanceLeaders();
  EXPECT_GT(std::ranges::count(transfers, 4, &Operator::from), 0);
  EXPECT_EQ(std::ranges::count(transfers, 4, &Operator::to), 0);
}

TEST(Planner, RegionsWithAReplicaOnAnUnhealthyDiskDoNotMerge) {
  ClusterView view{.stores =
                       std::vector<ClusterView::Store>(3, {.capacity_mib = 1000, .free_mib = 900})};
  view.regions.assign(2, {.count = 3, .voters = 3, .stores = {0, 1, 2}, .may_merge = true});
  EXPECT_EQ(Planner(view, {}).Merge(100).size(), 1U);
  view.stores[2].has_unhealthy_disk = true;
  EXPECT_THAT(Planner(view, {}).Merge(100), IsEmpty());
}

TEST(Planner, MissingVoterIsAddedBeforeADecommission) {
  ClusterView view{.stores =
                       std::vector<ClusterView::Store>(4, {.capacity_mib = 1000, .free_mib = 900})};
  view.stores[1].state = ViewStoreState::kDecommissioning;
  view.regions = {{.size_mib = 10, .count = 3, .voters = 2, .stores = {0, 1, 3}}};
  EXPECT_THAT(Planner(view, {}).Repair(),
              ElementsAre(Operator{.kind = Operator::Kind::kAdd, .region = 0, .to = 3}))
      << "two voters survive no loss, and store 3 has the data";
}

// Returns two equal stores with the given numbers of unreplicated regions.
ClusterView TwoEqualStores(std::size_t on_first, std::size_t on_second) {
  ClusterView view{.voters = 1};
  view.stores.assign(2, {.capacity_mib = 1'000'000, .free_mib = 900'000});
  view.regions.assign(on_first, {.count = 1, .voters = 1, .stores = {0}});
  view.regions.resize(on_first + on_second, {.count = 1, .voters = 1, .stores = {1}});
  return view;
}

TEST(Planner, AMoveCountsOnceAtEachOfItsSteps) {
  ClusterView view = TwoEqualStores(20, 0);
  std::vector<Operator> moves;
  moves.reserve(10);
  for (std::uint32_t i = 0; i < 10; ++i) {
    moves.push_back({.kind = Operator::Kind::kReplace, .region = i, .from = 0, .to = 1});
  }
  for (const ClusterView::Region& step : {ClusterView::Region{.count = 1, .voters = 1},
                                          {.count = 2, .voters = 1, .stores = {0, 1}},
                                          {.count = 1, .voters = 1, .stores = {1}}}) {
    std::fill_n(view.regions.begin(), moves.size(), step);
    EXPECT_EQ(Planner(view, moves).ReplicaPotential(), 0);
  }
}

TEST(Planner, DriftingFreeSpaceStartsNoMoveAtTheTolerance) {
  ClusterView view = TwoEqualStores(26, 20);
  ASSERT_EQ(Planner(view, {}).BalanceReplicas().size(), 1U);
  view = TwoEqualStores(25, 20);
  view.stores[0].capacity_mib -= 1000;
  EXPECT_THAT(Planner(view, {}).BalanceReplicas(), IsEmpty());
  view.stores[0].capacity_mib -= 50'000;
  EXPECT_EQ(Planner(view, {}).BalanceReplicas().size(), 1U);
}

INSTANTIATE_TEST_SUITE_P(Seeds, PlannerTest, ::testing::Values(1, 2, 3));

}  // namespace
}  // namespace rutile::schedule
