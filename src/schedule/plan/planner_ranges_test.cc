#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "schedule/plan/planner.h"
#include "schedule/testing/planned_world.h"

namespace rutile::schedule {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class PlannedMerges : public ::testing::Test {
 protected:
  static constexpr std::uint32_t kMostMib = 200;

  void Draw(const std::vector<std::uint32_t>& sizes) {
    Picture::Region region = picture_.regions.front();
    region.may_merge = true;
    region.stores = {0, 1, 2};
    picture_.regions.clear();
    for (const std::uint32_t size : sizes) picture_.regions.emplace_back(region).size_mib = size;
  }
  std::vector<std::uint32_t> Sources() const {
    std::vector<std::uint32_t> sources;
    for (const Order& order : Planner(picture_, {}).Merge(kMostMib)) {
      if (order.kind == Order::Kind::kMerge) sources.push_back(order.region);
    }
    return sources;
  }

  Picture picture_ = PlannedWorld(1, 6, 100, 256).picture;
};

TEST_F(PlannedMerges, EachRegionIsInOnePair) {
  Draw({0, 0, 0, 0, 0});
  EXPECT_THAT(Sources(), ElementsAre(0, 2));
}

TEST_F(PlannedMerges, OneIsSmallAndBothStayBelowTheLimit) {
  Draw({90, 90, 180, 30, 170});
  EXPECT_THAT(Sources(), ElementsAre(3));
}

TEST_F(PlannedMerges, WhatWasSplitOrBusyOfLateStays) {
  Draw({0, 0, 0});
  picture_.regions[1].may_merge = false;
  EXPECT_THAT(Sources(), IsEmpty());
}

TEST_F(PlannedMerges, NothingMergesWhileAMemberIsAway) {
  Draw({0, 0});
  picture_.stores[2].state = Picture::Store::State::kDead;
  EXPECT_THAT(Sources(), IsEmpty());
}

TEST_F(PlannedMerges, TheSmallerOneMovesToTheOther) {
  Draw({100, 1});
  picture_.regions[1].stores[2] = 5;
  const std::vector<Order> orders = Planner(picture_, {}).Merge(kMostMib);
  ASSERT_EQ(orders.size(), 1u);
  EXPECT_EQ(orders[0].region, 1u);
  EXPECT_EQ(orders[0].from, 5);
  EXPECT_EQ(orders[0].to, 2);
}

TEST_F(PlannedMerges, APausedRegionDoesNotMerge) {
  Draw({0, 0, 0, 0});
  Planner planner(picture_, {});
  planner.Pause(1);
  EXPECT_THAT(planner.Merge(kMostMib),
              ElementsAre(Order{.kind = Order::Kind::kMerge, .region = 2}));
}

TEST_F(PlannedMerges, TheLimitBoundsThemAndZeroStopsThem) {
  Draw({0, 0, 0, 0});
  EXPECT_EQ(Planner(picture_, {}, {.merges = 1}).Merge(kMostMib).size(), 1U);
  EXPECT_THAT(Planner(picture_, {}, {.merges = 0}).Merge(kMostMib), IsEmpty());
}

TEST_F(PlannedMerges, PausedRegionsAreNotBalancedButStillRepairedAndDrained) {
  // All replicas are on three of the six stores, and two of those share a zone.
  Draw(std::vector<std::uint32_t>(100, 256));
  picture_.stores[1].zone = picture_.stores[0].zone;
  const auto plan = [this](bool is_paused, std::vector<Order> (Planner::*step)()) {
    Planner planner(picture_, {});
    for (std::uint32_t i = 0; is_paused && i < picture_.regions.size(); ++i) planner.Pause(i);
    return (planner.*step)().size();
  };
  for (const auto step :
       {&Planner::SpreadOverZones, &Planner::SpreadReplicas, &Planner::SpreadLeaders}) {
    EXPECT_GT(plan(false, step), 0U);
    EXPECT_EQ(plan(true, step), 0U);
  }
  Picture::Store& leader = picture_.stores[picture_.regions.front().leading()];
  leader.state = Picture::Store::State::kDraining;
  EXPECT_GT(plan(true, &Planner::SpreadLeaders), 0U);
  leader.state = Picture::Store::State::kDead;
  EXPECT_GT(plan(true, &Planner::Heal), 0U);
}

}  // namespace
}  // namespace rutile::schedule
