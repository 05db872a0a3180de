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
using DrawnStoreState = Picture::Store::State;

constexpr std::size_t kStores = 30;
constexpr std::size_t kRegions = 3000;
constexpr std::uint32_t kSize = 256;
constexpr std::size_t kDay = 8640;

class PlannerTest : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  PlannedWorld world_{GetParam(), kStores, kRegions, kSize};

  void Settle() {
    ASSERT_TRUE(world_.Settle(kDay)) << world_.ordered << " orders";
    ASSERT_THAT(world_.problems, IsEmpty());
  }
  void Join(std::size_t count, std::uint64_t times_capacity = 1) {
    for (std::size_t i = 0; i < count; ++i) {
      Picture::Store store = world_.picture.stores[i];
      store.capacity_mib *= times_capacity;
      store.free_mib *= times_capacity;
      world_.picture.stores.push_back(store);
    }
  }
};

TEST_P(PlannerTest, WhatIsSpreadByChanceEndsEven) {
  Settle();
  EXPECT_LT(world_.Spread(), 0.05);
  EXPECT_LT(world_.LeaderSpread(), 0.08);
}

TEST_P(PlannerTest, ANewStoreGetsItsShareAndLittleElseMoves) {
  Settle();
  world_.moved_mib = 0;
  Join(1);
  Settle();
  EXPECT_LT(world_.Spread(), 0.05);
  // Each region has one replica in each of three zones, and one of them has a store more now.
  const double share = 1.0 * kRegions * kSize / (kStores / 3 + 1);
  EXPECT_LT(world_.moved_mib, 1.1 * share);
  EXPECT_GT(world_.moved_mib, 0.8 * share);
}

TEST_P(PlannerTest, LargerDisksGetMore) {
  Join(3, /*times_capacity=*/4);
  Settle();
  EXPECT_LT(world_.Spread(), 0.08);
}

TEST_P(PlannerTest, WhatADeadStoreHadIsMadeAnew) {
  Settle();
  const std::size_t before = world_.CountWounded();
  EXPECT_EQ(before, 0u);
  world_.picture.stores[7].state = DrawnStoreState::kDead;
  EXPECT_GT(world_.CountWounded(), 200u);
  Settle();
  EXPECT_EQ(world_.CountWounded(), 0u);
  EXPECT_LT(world_.Spread(), 0.06);
}

TEST_P(PlannerTest, HealingWaitsForRoomInTheRightZone) {
  world_.picture.stores[7].state = DrawnStoreState::kDead;
  const std::vector<Order> orders = Planner(world_.picture, {}).Heal();
  ASSERT_FALSE(orders.empty());
  for (const Order& order : orders) {
    EXPECT_EQ(world_.picture.stores[order.to].zone, world_.picture.stores[7].zone);
  }
}

TEST_P(PlannerTest, ReplicasThatShareAZoneMoveApart) {
  for (std::size_t i = 0; i < kStores; ++i) {
    world_.picture.stores[i].zone = static_cast<std::uint16_t>(i / (kStores / 3));
  }
  ASSERT_GT(world_.CountCrowded(), kRegions / 2);
  world_.picture.has_zones = false;
  EXPECT_THAT(Planner(world_.picture, {}).SpreadOverZones(), IsEmpty());
  world_.picture.has_zones = true;
  Settle();
  EXPECT_EQ(world_.CountCrowded(), 0u);
}

TEST_P(PlannerTest, ManyNewStoresFillAtOnce) {
  Settle();
  Join(12);
  std::set<Picture::StoreIndex> targets;
  for (const Order& order : Planner(world_.picture, {}).SpreadReplicas()) targets.insert(order.to);
  EXPECT_EQ(targets.size(), 12u);
}

TEST_P(PlannerTest, AStoreThatLeavesIsEmptied) {
  world_.picture.stores[3].state = DrawnStoreState::kLeaving;
  Settle();
  for (const Picture::Region& region : world_.picture.regions) {
    ASSERT_EQ(std::ranges::count(region.replicas(), 3), 0);
  }
}

TEST_P(PlannerTest, AStoreThatDrainsLeadsNothing) {
  world_.picture.stores[3].state = DrawnStoreState::kDraining;
  Settle();
  for (const Picture::Region& region : world_.picture.regions) ASSERT_NE(region.leading(), 3);
}

TEST_P(PlannerTest, ASlowStoreKeepsWhatItHasAndGetsNothing) {
  Settle();
  world_.picture.stores[7].state = DrawnStoreState::kDead;
  world_.picture.stores[4].is_slow = true;
  Planner planner(world_.picture, {});
  const std::vector<Order> healing = planner.Heal();
  ASSERT_FALSE(healing.empty());
  EXPECT_TRUE(std::ranges::none_of(healing, [](const Order& order) { return order.to == 4; }));
  EXPECT_THAT(planner.SpreadLeaders(), IsEmpty());
}

TEST_P(PlannerTest, NothingIsDoneWithoutAQuorum) {
  for (Picture::Store& store : world_.picture.stores) store.state = DrawnStoreState::kDead;
  for (std::size_t i = 0; i < 3; ++i) world_.picture.stores[i].state = DrawnStoreState::kUp;
  Planner planner(world_.picture, {});
  for (const Order& order : planner.Heal()) {
    std::size_t live = 0;
    for (const auto store : world_.picture.regions[order.region].replicas()) live += store < 3;
    EXPECT_GE(live, 2u);
  }
  EXPECT_GT(planner.without_quorum(), 0u);
}

// Stores join, die, drain, return and leave, and what clients ask for most changes every hour.
TEST_P(PlannerTest, ADayEndsInOrder) {
  constexpr std::size_t kStepsAnHour = 360;
  constexpr std::size_t kHot = 20;
  SeededRandom random(GetParam());
  std::vector<std::size_t> hot;
  for (std::size_t hour = 0; hour < 24; ++hour) {
    for (const std::size_t region : hot) world_.picture.regions[region].load = 0;
    hot.clear();
    for (std::size_t i = 0; i < kHot; ++i) {
      hot.push_back(random.Below(kRegions));
      world_.picture.regions[hot.back()].load = 300;
    }
    Picture::Store& store = world_.picture.stores[hour];
    switch (hour % 6) {
      case 0: Join(1); break;
      case 1: store.state = DrawnStoreState::kDead; break;
      case 2: store.state = DrawnStoreState::kDraining; break;
      case 3: world_.picture.stores[hour - 1].state = DrawnStoreState::kUp; break;
      case 4: store.state = DrawnStoreState::kLeaving; break;
      default: break;
    }
    world_.Settle(kStepsAnHour);
  }
  Settle();
  EXPECT_EQ(world_.CountWounded(), 0u);
  std::map<Picture::StoreIndex, std::size_t> led;
  for (const std::size_t region : hot) ++led[world_.picture.regions[region].leading()];
  for (const auto& [store, count] : led) EXPECT_LE(count, 3u) << "hot regions on store " << store;
}

// Somebody else has given regions learners, on all stores that there are.
TEST(Planner, LearnersHoldNothingBack) {
  Picture picture{.stores =
                      std::vector<Picture::Store>(4, {.capacity_mib = 1000, .free_mib = 900})};
  picture.stores[3].state = DrawnStoreState::kLeaving;
  picture.regions = {{.size_mib = 10, .count = 4, .voters = 3, .stores = {0, 1, 3, 2}},
                     {.size_mib = 10, .count = 4, .voters = 3, .stores = {0, 1, 2, 3}}};
  EXPECT_THAT(
      Planner(picture, {}).Heal(),
      UnorderedElementsAre(Order{.kind = Order::Kind::kReplace, .region = 0, .from = 3, .to = 2},
                           Order{.kind = Order::Kind::kRemove, .region = 1, .from = 3}));
}

TEST_P(PlannerTest, AStoreWithAnUnhealthyDiskLosesItsLeadersAndGetsNoReplicas) {
  Settle();
  world_.picture.stores[7].state = DrawnStoreState::kDead;
  world_.picture.stores[4].has_unhealthy_disk = true;
  Planner planner(world_.picture, {});
  const std::vector<Order> healing = planner.Heal();
  ASSERT_FALSE(healing.empty());
  EXPECT_EQ(std::ranges::count(healing, 4, &Order::to), 0);
  const std::vector<Order> transfers = planner.SpreadLeaders();
  EXPECT_GT(std::ranges::count(transfers, 4, &Order::from), 0);
  EXPECT_EQ(std::ranges::count(transfers, 4, &Order::to), 0);
}

TEST(Planner, RegionsWithAReplicaOnAnUnhealthyDiskDoNotMerge) {
  Picture picture{.stores =
                      std::vector<Picture::Store>(3, {.capacity_mib = 1000, .free_mib = 900})};
  picture.regions.assign(2, {.count = 3, .voters = 3, .stores = {0, 1, 2}, .may_merge = true});
  EXPECT_EQ(Planner(picture, {}).Merge(100).size(), 1U);
  picture.stores[2].has_unhealthy_disk = true;
  EXPECT_THAT(Planner(picture, {}).Merge(100), IsEmpty());
}

TEST(Planner, WhoLeavesGoesLast) {
  Picture picture{.stores =
                      std::vector<Picture::Store>(4, {.capacity_mib = 1000, .free_mib = 900})};
  picture.stores[1].state = DrawnStoreState::kLeaving;
  picture.regions = {{.size_mib = 10, .count = 3, .voters = 2, .stores = {0, 1, 3}}};
  EXPECT_THAT(Planner(picture, {}).Heal(),
              ElementsAre(Order{.kind = Order::Kind::kAdd, .region = 0, .to = 3}))
      << "two voters survive no loss, and store 3 has the data";
}

INSTANTIATE_TEST_SUITE_P(Seeds, PlannerTest, ::testing::Values(1, 2, 3));

}  // namespace
}  // namespace rutile::schedule
