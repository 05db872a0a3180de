// Tests that temporary limits stop balancing and merges until they expire, but no repair or drain.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "codec/memcomparable.h"
#include "schedule/plan/temporary_limits.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {
namespace {

using schedule::TemporaryLimits;

// Three of four nodes hold all regions, and one of them leads all.
class SchedulerPause : public ::testing::Test {
 protected:
  static constexpr std::size_t kMachines = 4;
  static constexpr std::size_t kSpare = 3;
  static constexpr std::size_t kRegions = 15;
  static constexpr Duration kPause = Seconds(120);
  static constexpr Duration kPlanningTime = Seconds(40);

  static Cluster::Options Options() {
    Cluster::Options options;
    options.machines.resize(kMachines);
    options.replicas = 3;
    options.balance = {
        .plan_interval = Seconds(1), .max_down_time = Seconds(5), .merge_after = Seconds(1)};
    return options;
  }

  void StartWithLimits(const std::vector<std::string_view>& names) {
    for (std::size_t i = 0; i < kMachines; ++i) cluster_.Start(i);
    world_.RunFor(Seconds(5));
    TemporaryLimits limits;
    for (const std::string_view name : names) {
      limits.by_name[std::string(name)].expires_at_ms =
          cluster_.node(0)->cluster_clock().WallMillis() +
          static_cast<std::uint64_t>(ToMilliseconds(kPause));
    }
    cluster_.AnyPlacement()->Execute(
        placement::PutValue{.key = TemporaryLimits::kKey, .value = EncodeTemporaryLimits(limits)},
        [](const Result<std::string>& stored) { EXPECT_TRUE(stored.ok()); });
    std::vector<std::string> keys;
    for (char key = 'a'; keys.size() + 1 < kRegions; ++key) {
      keys.push_back(codec::EncodeMemcomparable({&key, 1}));
    }
    first_leader_ = Routes().at(0).leader.value().store.value() - 1;
    const store::Region region = Routes().at(0).region;
    cluster_.node(first_leader_)
        ->splitter()
        .Split({.region = region.id, .epoch = region.epoch}, keys,
               [](const store::SplitOutcome&) {});
    ASSERT_TRUE(world_.RunUntil([this] { return Routes().size() == kRegions; }, Seconds(10)));
  }
  void PauseEverything() {
    StartWithLimits({TemporaryLimits::kLeaderScheduler, TemporaryLimits::kRegionScheduler,
                     TemporaryLimits::kMergeLimit});
  }

  std::vector<placement::Route> Routes() {
    return cluster_.AnyPlacement()->regions().ScanRoutes("", "", 0);
  }
  std::size_t LeadersOn(std::size_t node) {
    return static_cast<std::size_t>(std::ranges::count_if(Routes(), [&](const auto& route) {
      return route.leader && route.leader->store == cluster_.store(node);
    }));
  }
  std::size_t ReplicasOn(std::size_t node) {
    return static_cast<std::size_t>(std::ranges::count_if(Routes(), [&](const auto& route) {
      return route.region.PeerOn(cluster_.store(node)) != nullptr;
    }));
  }

  World world_{1};
  Cluster cluster_{world_, Options()};
  std::size_t first_leader_ = 0;
};

TEST_F(SchedulerPause, NothingMovesOrMergesUntilThePauseExpires) {
  PauseEverything();
  world_.RunFor(kPlanningTime);
  EXPECT_EQ(LeadersOn(first_leader_), kRegions);
  const std::size_t placement_leader = cluster_.AnyPlacement()->self().value() - 1;
  cluster_.CutPower(placement_leader);
  world_.RunFor(Seconds(3));
  cluster_.Start(placement_leader);
  world_.RunFor(kPlanningTime);
  EXPECT_EQ(Routes().size(), kRegions);
  EXPECT_EQ(ReplicasOn(kSpare), 0U);
  EXPECT_TRUE(world_.RunUntil([this] { return Routes().size() == 1; }, kPause));
  EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty());
}

TEST_F(SchedulerPause, PausedLeadersDoNotHoldUpReplicas) {
  StartWithLimits({TemporaryLimits::kLeaderLimit, TemporaryLimits::kMergeSize});
  world_.RunFor(kPlanningTime);
  EXPECT_EQ(LeadersOn(first_leader_), kRegions);
  EXPECT_GT(ReplicasOn(kSpare), 0U);
}

TEST_F(SchedulerPause, PausedReplicasDoNotHoldUpLeaders) {
  StartWithLimits({TemporaryLimits::kRegionLimit, TemporaryLimits::kMergeSize});
  world_.RunFor(kPlanningTime);
  EXPECT_LT(LeadersOn(first_leader_), kRegions);
  EXPECT_EQ(ReplicasOn(kSpare), 0U);
}

TEST_F(SchedulerPause, ANodeIsStillDrainedAndADeadOneReplaced) {
  PauseEverything();
  cluster_.SetState(first_leader_, placement::StoreState::kDraining);
  EXPECT_TRUE(world_.RunUntil([this] { return LeadersOn(first_leader_) == 0; }, kPlanningTime));
  cluster_.CutPower(first_leader_);
  EXPECT_TRUE(world_.RunUntil([this] { return ReplicasOn(first_leader_) == 0; }, kPlanningTime));
  EXPECT_EQ(ReplicasOn(kSpare), kRegions);
}

}  // namespace
}  // namespace rutile::sim
