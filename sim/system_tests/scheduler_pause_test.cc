// Tests that temporary limits stop balancing and merges until they expire, but no repair or drain.
// Also tests the permanent limits and the weights of PdSettings.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "codec/memcomparable.h"
#include "placement/change_setting.h"
#include "placement/pd_settings.h"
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

  void Configure(const placement::PdSettings& settings) {
    ChangeSetting(
        *cluster_.AnyPlacement(), placement::PdSettings::kSettingName,
        [settings](const placement::Settings&) { return std::optional(settings.Encode()); },
        [](const Status& stored) { EXPECT_TRUE(stored.ok()); });
    world_.RunFor(Seconds(1));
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

TEST_F(SchedulerPause, StoreLimitsPaceADecommission) {
  PauseEverything();
  Configure({.default_limit = {.add_peer = 6}});
  cluster_.SetState(first_leader_, placement::StoreState::kDecommissioning);
  world_.RunFor(Seconds(35));
  EXPECT_EQ(ReplicasOn(kSpare), 4U);
  Configure({.stores = {{cluster_.store(first_leader_), {.limit = {.remove_peer = 3}}}}});
  world_.RunFor(Seconds(30));
  EXPECT_EQ(ReplicasOn(kSpare), 6U);
  Configure({});
  EXPECT_TRUE(world_.RunUntil([this] { return ReplicasOn(first_leader_) == 0; }, Seconds(15)));
}

TEST_F(SchedulerPause, TheNextPlacementLeaderKeepsTheReplicaLimit) {
  PauseEverything();
  Configure({.schedule = {{"replica-schedule-limit", 0}}});
  cluster_.CutPower(cluster_.AnyPlacement()->self().value() - 1);
  world_.RunFor(kPlanningTime);
  EXPECT_EQ(ReplicasOn(kSpare), 0U);
  // The limit on removals does not apply to the store that is down.
  Configure({.schedule = {{"replica-schedule-limit", 2}}, .default_limit = {.remove_peer = 1}});
  EXPECT_TRUE(world_.RunUntil([this] { return ReplicasOn(kSpare) == kRegions; }, kPlanningTime));
}

TEST_F(SchedulerPause, WeightsOfZeroEmptyTheirStoresAfterRandomSettings) {
  StartWithLimits({TemporaryLimits::kMergeSize});
  SeededRandom random(1);
  const auto draw = [&random](std::uint64_t bound) {
    return static_cast<double>(random.Below(bound));
  };
  for (int round = 0; round < 8; ++round) {
    placement::PdSettings settings;
    for (const std::string kind : {"leader", "region", "replica"})
      settings.schedule[kind + "-schedule-limit"] = random.Below(4);
    for (std::size_t i = 0; i < kMachines; ++i)
      settings.stores[cluster_.store(i)] = {draw(4), draw(4), {draw(90), draw(90)}};
    Configure(settings);
    world_.RunFor(Seconds(4));
  }
  Configure({.stores = {{cluster_.store(0), {.leader_weight = 0}},
                        {cluster_.store(1), {.region_weight = 0}}}});
  EXPECT_TRUE(world_.RunUntil([this] { return LeadersOn(0) + ReplicasOn(1) == 0; }, kPlanningTime));
  EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty());
}

}  // namespace
}  // namespace rutile::sim
