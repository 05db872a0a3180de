#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <vector>

#include "schedule/plan/planner.h"
#include "schedule/testing/planned_world.h"

namespace rutile::schedule {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class PlannedMerges : public ::testing::Test {
 protected:
  static constexpr std::uint32_t kMaxMib = 200;

  void SetRegionSizes(const std::vector<std::uint32_t>& sizes) {
    ClusterView::Region region = view_.regions.front();
    region.may_merge = true;
    region.stores = {0, 1, 2};
    view_.regions.clear();
    for (const std::uint32_t size : sizes) view_.regions.emplace_back(region).size_mib = size;
  }
  std::vector<std::uint32_t> Sources() const {
    std::vector<std::uint32_t> sources;
    for (const Operator& op : Planner(view_, {}).Merge(kMaxMib)) {
      if (op.kind == Operator::Kind::kMerge) sources.push_back(op.region);
    }
    return sources;
  }

  ClusterView view_ = PlannedWorld(1, 6, 100, 256).view;
};

TEST_F(PlannedMerges, EachRegionIsInOnePair) {
  SetRegionSizes({0, 0, 0, 0, 0});
  EXPECT_THAT(Sources(), ElementsAre(0, 2));
}

TEST_F(PlannedMerges, OneIsSmallAndBothStayBelowTheLimit) {
  SetRegionSizes({90, 90, 180, 30, 170});
  EXPECT_THAT(Sources(), ElementsAre(3));
}

TEST_F(PlannedMerges, RecentlySplitOrHotRegionDoesNotMerge) {
  SetRegionSizes({0, 0, 0});
  view_.regions[1].may_merge = false;
  EXPECT_THAT(Sources(), IsEmpty());
}

TEST_F(PlannedMerges, NothingMergesWhileAMemberIsDown) {
  SetRegionSizes({0, 0});
  view_.stores[2].state = ClusterView::Store::State::kDown;
  EXPECT_THAT(Sources(), IsEmpty());
}

TEST_F(PlannedMerges, TheSmallerOneMovesToTheOther) {
  SetRegionSizes({100, 1});
  view_.regions[1].stores[2] = 5;
  const std::vector<Operator> ops = Planner(view_, {}).Merge(kMaxMib);
  ASSERT_EQ(ops.size(), 1u);
  EXPECT_EQ(ops[0].region, 1u);
  EXPECT_EQ(ops[0].from, 5);
  EXPECT_EQ(ops[0].to, 2);
}

TEST_F(PlannedMerges, TheLearnersOfARuleMoveToTheSameStoresFirst) {
  SetRegionSizes({100, 1});
  for (ClusterView::Region& region : view_.regions) {
    region = After(region, {.kind = Operator::Kind::kAddLearner, .to = 3});
  }
  EXPECT_THAT(Sources(), IsEmpty());
  view_.policies[0].push_back({.role = placement::ReplicaRule::Role::kLearner, .count = 1});
  using ReplicaStores = decltype(ClusterView::Region::stores);
  for (const ReplicaStores& stores :
       {ReplicaStores{0, 1, 2, 4}, ReplicaStores{3, 1, 2, 0}, ReplicaStores{3, 4, 5, 1}}) {
    view_.regions[1].stores = stores;
    for (int step = 0; step < 4 && Sources().empty(); ++step) {
      view_.regions[1] = After(view_.regions[1], Planner(view_, {}).Merge(kMaxMib).at(0));
    }
    EXPECT_THAT(Sources(), ElementsAre(0));
    EXPECT_EQ(view_.regions[1].stores[3], 3);
  }
}

TEST_F(PlannedMerges, APausedRegionDoesNotMerge) {
  SetRegionSizes({0, 0, 0, 0});
  Planner planner(view_, {});
  planner.Pause(1);
  EXPECT_THAT(planner.Merge(kMaxMib),
              ElementsAre(Operator{.kind = Operator::Kind::kMerge, .region = 2}));
}

TEST_F(PlannedMerges, AKeptEndKeyIsNotMergedAway) {
  SetRegionSizes({0, 0, 0});
  Planner planner(view_, {});
  planner.KeepEndKey(0);
  EXPECT_THAT(planner.Merge(kMaxMib),
              ElementsAre(Operator{.kind = Operator::Kind::kMerge, .region = 1}));
}

TEST_F(PlannedMerges, TheLimitBoundsThemAndZeroStopsThem) {
  SetRegionSizes({0, 0, 0, 0});
  EXPECT_EQ(Planner(view_, {}, {.merges = 1}).Merge(kMaxMib).size(), 1U);
  EXPECT_THAT(Planner(view_, {}, {.merges = 0}).Merge(kMaxMib), IsEmpty());
}

TEST_F(PlannedMerges, PausedRegionsAreNotBalancedButStillRepairedAndDrained) {
  // All replicas are on three of the six stores, and two of those share a zone.
  SetRegionSizes(std::vector<std::uint32_t>(100, 256));
  view_.stores[1].labels = view_.stores[0].labels;
  const auto plan = [this](bool is_paused, std::vector<Operator> (Planner::*step)()) {
    Planner planner(view_, {});
    for (std::uint32_t i = 0; is_paused && i < view_.regions.size(); ++i) planner.Pause(i);
    return (planner.*step)().size();
  };
  for (const auto step : {&Planner::Spread, &Planner::BalanceReplicas, &Planner::BalanceLeaders}) {
    EXPECT_GT(plan(false, step), 0U);
    EXPECT_EQ(plan(true, step), 0U);
  }
  ClusterView::Store& leader = view_.stores[view_.regions.front().leader_store()];
  leader.state = ClusterView::Store::State::kDraining;
  EXPECT_GT(plan(true, &Planner::BalanceLeaders), 0U);
  leader.state = ClusterView::Store::State::kDown;
  EXPECT_GT(plan(true, &Planner::Repair), 0U);
}

TEST_F(PlannedMerges, NoMergeCrossesTheBoundaryOfAnAffinityGroup) {
  SetRegionSizes({0, 0, 0, 0, 0, 0});
  view_.affinities = {{1, 2}, {2, 5}};
  EXPECT_THAT(Sources(), ElementsAre(2));
}

// Six stores in three zones have 300 regions. Every 30 of the first 120 are an affinity group.
class PlannedAffinities : public ::testing::Test {
 protected:
  using State = ClusterView::Store::State;

  PlannedAffinities() { view_.affinities = {{0, 30}, {30, 60}, {60, 90}, {90, 120}}; }

  void ExpectToSettleColocated() {
    ASSERT_TRUE(world_.Settle(2000));
    EXPECT_THAT(world_.problems, IsEmpty());
    EXPECT_EQ(world_.CountZoneViolations(), 0U);
    for (const auto [begin, end] : view_.affinities) {
      const ClusterView::Region& anchor = view_.regions[begin];
      for (std::uint32_t i = begin; i < end; ++i) {
        EXPECT_TRUE(std::ranges::is_permutation(view_.regions[i].replicas(), anchor.replicas()));
        EXPECT_EQ(view_.regions[i].leader_store(), anchor.leader_store());
      }
    }
  }

  PlannedWorld world_{1, 6, 300, 64};
  ClusterView& view_ = world_.view;
};

TEST_F(PlannedAffinities, GroupsComeTogetherAndTheOtherRegionsKeepTheBalance) {
  ExpectToSettleColocated();
  EXPECT_LT(world_.ReplicaImbalance(), 0.1);
}

TEST_F(PlannedAffinities, LeadersAreBalancedByWholeGroups) {
  view_.regions.assign(90, view_.regions.front());
  view_.affinities.pop_back();
  ExpectToSettleColocated();
  EXPECT_THAT((std::set{view_.regions[0].leader_store(), view_.regions[30].leader_store(),
                        view_.regions[60].leader_store()}),
              SizeIs(3));
}

TEST_F(PlannedAffinities, AGroupLeavesAStoreThatIsDrainedDecommissionedOrDown) {
  for (const State state : {State::kDraining, State::kDecommissioning, State::kDown}) {
    ExpectToSettleColocated();
    const ClusterView::StoreIndex store = view_.regions[0].leader_store();
    view_.stores[store].state = state;
    ExpectToSettleColocated();
    EXPECT_NE(view_.regions[0].leader_store(), store);
    EXPECT_EQ(std::ranges::count(view_.regions[0].replicas(), store),
              state == State::kDraining ? 1 : 0);
    view_.stores[store].state = State::kUp;
  }
}

TEST_F(PlannedAffinities, NoRegionFollowsItsAnchorOutOfAZone) {
  view_.affinities = {{0, 2}};
  view_.regions[0].stores = {0, 1, 3};  // Stores 0 and 3 share a zone.
  view_.regions[1].stores = {0, 1, 2};
  view_.regions[0].leader = view_.regions[1].leader = 0;
  EXPECT_THAT(Planner(view_, {}).Colocate(), IsEmpty());
  ExpectToSettleColocated();
}

TEST_F(PlannedAffinities, OnlyAGroupOfOneRegionIsScattered) {
  view_.regions.resize(120);
  for (std::uint16_t i = 0; i < 120; ++i) view_.regions[i].scatter = i + 1;
  EXPECT_THAT(Planner(view_, {}).Scatter(), IsEmpty());
  view_.affinities.clear();
  for (std::uint32_t i = 0; i < 120; ++i) view_.affinities.push_back({i, i + 1});
  EXPECT_FALSE(Planner(view_, {}).Scatter().empty());
}

}  // namespace
}  // namespace rutile::schedule
