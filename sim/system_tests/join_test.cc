// Nodes join a cluster that serves, and leave it, while others die and return.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/splits.h"
#include "sim/workloads/workload.h"

namespace rutile::sim {
namespace {

using placement::StoreState;
using ::testing::IsEmpty;

constexpr std::size_t kFounders = 3;
constexpr std::size_t kMachines = 5;
constexpr std::size_t kReplicas = 3;

class Join : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  explicit Join(Duration dead_after = Seconds(5)) : cluster_(world_, Options(dead_after)) {
    for (std::size_t i = 0; i < kFounders; ++i) cluster_.Start(i);
    monitor_.Start();
    registers_.Start();
    splits_.Start();
    world_.RunFor(Seconds(6));
  }

  static Cluster::Options Options(Duration dead_after) {
    Cluster::Options options;
    options.machines.resize(kMachines);
    options.founders = kFounders;
    for (Machine::Options& machine : options.machines) {
      machine.disk.sync = {Microseconds(300), Milliseconds(2)};
    }
    options.wal.segment_bytes = 1 << 16;
    options.balance = {.plan_every = Seconds(1), .dead_after = dead_after};
    return options;
  }

  // The leaders' descriptors, of placement's region too.
  std::vector<store::Region> Led() {
    std::vector<store::Region> regions;
    for (std::size_t i = 0; i < kMachines; ++i) {
      if (!cluster_.is_up(i)) continue;
      for (const store::GateState& gate : cluster_.node(i)->store().Gates()) {
        if (gate.is_leader) regions.push_back(*gate.region);
      }
    }
    return regions;
  }
  // Of regions of keys that have a voter there.
  std::size_t Voters(std::size_t node) {
    const std::vector<store::Region> regions = Led();
    return static_cast<std::size_t>(
        std::ranges::count_if(regions, [&](const store::Region& region) {
          const store::Peer* peer = region.PeerOn(cluster_.store(node));
          return region.id >= store::kFirstUserRegion && peer != nullptr &&
                 peer->role == store::PeerRole::kVoter;
        }));
  }
  void AwaitJoined(std::size_t node) {
    ++joined_;
    cluster_.Join(node);
    const auto has_placement = [&] {
      if (!cluster_.is_up(node)) return false;
      const auto gate = cluster_.node(node)->store().Gate(store::kPlacementRegion);
      return gate && !gate->region->IsWaiting();
    };
    ASSERT_TRUE(world_.RunUntil(has_placement, Seconds(60))) << monitor_.Describe();
  }
  void AwaitRemoved(std::size_t node) {
    cluster_.SetState(node, StoreState::kLeaving);
    ASSERT_TRUE(world_.RunUntil([&] { return cluster_.was_removed(node); }, Seconds(240)))
        << monitor_.Describe();
  }
  // Placement's group has a learner on each other node beside.
  bool IsWholeWithout(const std::set<std::size_t>& gone) {
    return std::ranges::all_of(Led(), [&](const store::Region& region) {
      const bool has_gone = std::ranges::any_of(
          gone, [&](std::size_t node) { return region.PeerOn(cluster_.store(node)) != nullptr; });
      const auto voters =
          std::ranges::count(region.peers, store::PeerRole::kVoter, &store::Peer::role);
      return !has_gone && voters == static_cast<std::ptrdiff_t>(kReplicas);
    });
  }
  void ExpectWell(const std::set<std::size_t>& gone) {
    splits_.Stop();
    registers_.Stop();
    std::set<std::size_t> away = gone;
    for (std::size_t i = kFounders + joined_; i < kMachines; ++i) away.insert(i);
    const Duration end = world_.Now() + Seconds(120);
    while (!registers_.is_idle() || !monitor_.HasConverged(away) || !IsWholeWithout(gone)) {
      ASSERT_LT(world_.Now(), end) << monitor_.Describe();
      world_.RunFor(Milliseconds(50));
    }
    EXPECT_THAT(cluster_.violations(), IsEmpty());
    EXPECT_THAT(monitor_.problems(), IsEmpty());
    EXPECT_THAT(registers_.Check(), IsEmpty());
    EXPECT_GT(registers_.completed(), 300u);
  }

  std::size_t joined_ = 0;  // The first ones that are no founders.
  World world_{GetParam()};
  Cluster cluster_;
  Monitor monitor_{world_, cluster_, Milliseconds(20)};
  RegisterWorkload registers_{world_, cluster_, {.timeout = Milliseconds(300)}};
  Splits splits_{world_, cluster_, {.interval = Seconds(1), .most_regions = 6}, GetParam()};
};

// Every machine is replaced by another: the founders leave, among them whoever leads placement.
TEST_P(Join, TheClusterMovesToOtherMachines) {
  AwaitJoined(3);
  AwaitRemoved(GetParam() % kFounders);
  AwaitJoined(4);
  AwaitRemoved((GetParam() + 1) % kFounders);
  EXPECT_GT(Voters(3), 0u);
  EXPECT_GT(Voters(4), 0u);
  ExpectWell({GetParam() % kFounders, (GetParam() + 1) % kFounders});
}

// Power fails, of whichever node, while one fills and another is emptied.
TEST_P(Join, NodesDieWhileOthersComeAndGo) {
  AwaitJoined(3);
  AwaitJoined(4);
  const std::size_t leaves = GetParam() % kFounders;
  cluster_.SetState(leaves, StoreState::kLeaving);
  for (std::size_t i = 0; i < 4; ++i) {
    world_.RunFor(world_.Between(Milliseconds(100), Seconds(2)));
    const std::size_t victim = (GetParam() * 7 + i * 3) % kMachines;
    if (cluster_.was_removed(victim)) continue;
    cluster_.CutPower(victim);
    world_.RunFor(world_.Between(Milliseconds(100), Seconds(3)));
    cluster_.Start(victim);
  }
  ASSERT_TRUE(world_.RunUntil([&] { return cluster_.was_removed(leaves); }, Seconds(240)))
      << monitor_.Describe();
  ExpectWell({leaves});
}

// What was begun is taken back: the node keeps what it still has, and gets its share again.
TEST_P(Join, ANodeStaysAfterAll) {
  AwaitJoined(3);
  const std::size_t leaves = GetParam() % kFounders;
  cluster_.SetState(leaves, StoreState::kLeaving);
  world_.RunFor(Milliseconds(static_cast<std::int64_t>(GetParam() * 377 % 3000)));
  cluster_.SetState(leaves, StoreState::kServing);
  world_.RunFor(Seconds(20));
  if (!cluster_.was_removed(leaves)) return ExpectWell({});
  ExpectWell({leaves});  // It had nothing left already.
}

// A node that drains leads nothing, and serves on as a follower.
TEST_P(Join, ANodeThatDrainsLeadsNothing) {
  const std::size_t drains = GetParam() % kFounders;
  cluster_.SetState(drains, StoreState::kDraining);
  const auto leads_nothing = [&] {
    return std::ranges::none_of(cluster_.node(drains)->store().Gates(),
                                &store::GateState::is_leader);
  };
  ASSERT_TRUE(world_.RunUntil(leads_nothing, Seconds(20)));
  world_.RunFor(Seconds(10));
  EXPECT_TRUE(leads_nothing());
  cluster_.SetState(drains, StoreState::kServing);
  ExpectWell({});
}

TEST_P(Join, AllNodesKnowAtOnceWhatPlacementHasDecided) {
  splits_.Stop();
  world_.RunFor(Seconds(5));
  cluster_.SetState(0, StoreState::kDraining);
  world_.RunFor(Milliseconds(50));
  for (std::size_t i = 0; i < kFounders; ++i) {
    EXPECT_EQ(cluster_.node(i)->placement().View()->StateOf(cluster_.store(0)),
              StoreState::kDraining);
  }
}

TEST_P(Join, NobodyKeepsCallingANodeThatWasRemoved) {
  AwaitJoined(3);
  AwaitRemoved(0);
  ExpectWell({0});
  world_.RunFor(Seconds(60));
  const std::uint64_t before = cluster_.network().counts().sent;
  world_.RunFor(Seconds(10));
  // Three idle nodes: eleven messages a second, one of them a health report, in six directions.
  EXPECT_LE(cluster_.network().counts().sent - before, 660u);
}

// No node is taken for dead during these tests, so only the decommission can move its replicas.
class ReplacedDisk : public Join {
 protected:
  ReplacedDisk() : Join(Seconds(3600)) {}

  bool IsGone(std::size_t node) {
    return cluster_.AnyPlacement()->View()->StateOf(cluster_.store(node)) == StoreState::kGone;
  }

  const std::size_t old_ = GetParam() % kFounders;
};

TEST_P(ReplacedDisk, TheOldStoreIsRemovedLongBeforeItCountsAsDead) {
  cluster_.CutPower(old_);
  AwaitJoined(3);
  cluster_.SetState(old_, StoreState::kLeaving);
  ASSERT_TRUE(world_.RunUntil([&] { return IsGone(old_); }, Seconds(120))) << monitor_.Describe();
  ExpectWell({old_});
}

// A second node fails during the replacement, and the old disk is needed for a majority after all.
TEST_P(ReplacedDisk, TheOldDiskCanComeBackWhileItIsDecommissioned) {
  const std::size_t second = (old_ + 1) % kFounders;
  cluster_.CutPower(old_);
  AwaitJoined(3);
  cluster_.SetState(old_, StoreState::kLeaving);
  world_.RunFor(world_.Between(Milliseconds(100), Seconds(4)));
  cluster_.CutPower(second);
  world_.RunFor(Seconds(5));
  cluster_.Start(old_);
  world_.RunFor(Seconds(10));
  const auto completed = registers_.completed();
  world_.RunFor(Seconds(10));
  EXPECT_GT(registers_.completed(), completed);
  cluster_.Start(second);
  ASSERT_TRUE(world_.RunUntil([&] { return cluster_.was_removed(old_); }, Seconds(240)))
      << monitor_.Describe();
  ExpectWell({old_});
}

INSTANTIATE_TEST_SUITE_P(Seeds, ReplacedDisk, ::testing::Range(std::uint64_t{1}, std::uint64_t{4}));
INSTANTIATE_TEST_SUITE_P(Seeds, Join, ::testing::Range(std::uint64_t{1}, std::uint64_t{9}));

}  // namespace
}  // namespace rutile::sim
