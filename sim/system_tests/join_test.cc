// Tests adding nodes to a running cluster and decommissioning them, while other nodes crash and
// restart.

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
#include "store/store.h"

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
    options.balance = {.plan_interval = Seconds(1), .max_down_time = dead_after};
    return options;
  }

  // Returns the descriptor of each region, including placement's, as its leader sees it.
  std::vector<store::Region> LeaderRegions() {
    std::vector<store::Region> regions;
    for (std::size_t i = 0; i < kMachines; ++i) {
      if (!cluster_.is_up(i)) continue;
      for (const store::LeaseState& lease : cluster_.node(i)->store().ListLeaseStates()) {
        if (lease.is_leader) regions.push_back(*lease.region);
      }
    }
    return regions;
  }
  // Returns the number of user regions that have a voter on the node.
  std::size_t CountVoters(std::size_t node) {
    const std::vector<store::Region> regions = LeaderRegions();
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
      const auto lease = cluster_.node(node)->store().GetLeaseState(store::kPlacementRegion);
      return lease && !lease->region->IsUninitialized();
    };
    ASSERT_TRUE(world_.RunUntil(has_placement, Seconds(60))) << monitor_.Describe();
  }
  void AwaitRemoved(std::size_t node) {
    cluster_.SetState(node, StoreState::kDecommissioning);
    ASSERT_TRUE(world_.RunUntil([&] { return cluster_.was_removed(node); }, Seconds(240)))
        << monitor_.Describe();
  }
  // Counts only voters, because the placement group also has a learner on every other node.
  bool IsFullyReplicatedWithout(const std::set<std::size_t>& removed) {
    return std::ranges::all_of(LeaderRegions(), [&](const store::Region& region) {
      const bool has_removed = std::ranges::any_of(removed, [&](std::size_t node) {
        return region.PeerOn(cluster_.store(node)) != nullptr;
      });
      const auto voters =
          std::ranges::count(region.peers, store::PeerRole::kVoter, &store::Peer::role);
      return !has_removed && voters == static_cast<std::ptrdiff_t>(kReplicas);
    });
  }
  void ExpectConverged(const std::set<std::size_t>& removed) {
    splits_.Stop();
    registers_.Stop();
    std::set<std::size_t> non_members = removed;
    for (std::size_t i = kFounders + joined_; i < kMachines; ++i) non_members.insert(i);
    const Duration end = world_.Now() + Seconds(120);
    while (!registers_.is_idle() || !monitor_.HasConverged(non_members) ||
           !IsFullyReplicatedWithout(removed)) {
      ASSERT_LT(world_.Now(), end) << monitor_.Describe();
      world_.RunFor(Milliseconds(50));
    }
    EXPECT_THAT(cluster_.violations(), IsEmpty());
    EXPECT_THAT(monitor_.problems(), IsEmpty());
    EXPECT_THAT(registers_.Check(), IsEmpty());
    EXPECT_GT(registers_.completed(), 300u);
  }

  std::size_t joined_ = 0;  // How many nodes after the founders have joined.
  World world_{GetParam()};
  Cluster cluster_;
  Monitor monitor_{world_, cluster_, Milliseconds(20)};
  RegisterWorkload registers_{world_, cluster_, {.timeout = Milliseconds(300)}};
  Splits splits_{world_, cluster_, {.interval = Seconds(1), .max_regions = 6}, GetParam()};
};

// The founders learn the version from the log, and the new node from a snapshot.
TEST_P(Join, EveryDirectoryRecordsTheClusterVersionDurably) {
  AwaitJoined(kFounders);
  for (std::size_t i = 0; i <= kFounders; ++i) {
    cluster_.CutPower(i);
    EXPECT_EQ(node::LoadIdentity(cluster_.machine(i).disk()).value().cluster_version,
              placement::cluster_version::kNewest);
  }
}

// Two founders are replaced by new machines. Depending on the seed, one of them is the placement
// leader.
TEST_P(Join, TheClusterMovesToOtherMachines) {
  AwaitJoined(3);
  AwaitRemoved(GetParam() % kFounders);
  AwaitJoined(4);
  AwaitRemoved((GetParam() + 1) % kFounders);
  EXPECT_GT(CountVoters(3), 0u);
  EXPECT_GT(CountVoters(4), 0u);
  ExpectConverged({GetParam() % kFounders, (GetParam() + 1) % kFounders});
}

// Arbitrary nodes lose power while replicas move onto new nodes and off a decommissioning one.
TEST_P(Join, NodesCrashDuringJoinsAndADecommission) {
  AwaitJoined(3);
  AwaitJoined(4);
  const std::size_t decommissioned = GetParam() % kFounders;
  cluster_.SetState(decommissioned, StoreState::kDecommissioning);
  for (std::size_t i = 0; i < 4; ++i) {
    world_.RunFor(world_.Between(Milliseconds(100), Seconds(2)));
    const std::size_t victim = (GetParam() * 7 + i * 3) % kMachines;
    if (cluster_.was_removed(victim)) continue;
    cluster_.CutPower(victim);
    world_.RunFor(world_.Between(Milliseconds(100), Seconds(3)));
    cluster_.Start(victim);
  }
  ASSERT_TRUE(world_.RunUntil([&] { return cluster_.was_removed(decommissioned); }, Seconds(240)))
      << monitor_.Describe();
  ExpectConverged({decommissioned});
}

// After the decommission is canceled, the node keeps its remaining replicas and gets its share
// again.
TEST_P(Join, ADecommissionCanBeCanceled) {
  AwaitJoined(3);
  const std::size_t decommissioned = GetParam() % kFounders;
  cluster_.SetState(decommissioned, StoreState::kDecommissioning);
  world_.RunFor(Milliseconds(static_cast<std::int64_t>(GetParam() * 377 % 3000)));
  cluster_.SetState(decommissioned, StoreState::kServing);
  world_.RunFor(Seconds(20));
  if (!cluster_.was_removed(decommissioned)) return ExpectConverged({});
  ExpectConverged({decommissioned});  // It was already empty before the cancellation.
}

// A draining node has no leaders, but keeps serving as a follower.
TEST_P(Join, ADrainingNodeHasNoLeaders) {
  const std::size_t drained = GetParam() % kFounders;
  cluster_.SetState(drained, StoreState::kDraining);
  const auto leads_nothing = [&] {
    return std::ranges::none_of(cluster_.node(drained)->store().ListLeaseStates(),
                                &store::LeaseState::is_leader);
  };
  ASSERT_TRUE(world_.RunUntil(leads_nothing, Seconds(20)));
  world_.RunFor(Seconds(10));
  EXPECT_TRUE(leads_nothing());
  cluster_.SetState(drained, StoreState::kServing);
  ExpectConverged({});
}

TEST_P(Join, AllNodesLearnPlacementDecisionsImmediately) {
  splits_.Stop();
  world_.RunFor(Seconds(5));
  cluster_.SetState(0, StoreState::kDraining);
  world_.RunFor(Milliseconds(50));
  for (std::size_t i = 0; i < kFounders; ++i) {
    EXPECT_EQ(cluster_.node(i)->placement().View()->StateOf(cluster_.store(0)),
              StoreState::kDraining);
  }
}

TEST_P(Join, NoMessagesAreSentToARemovedNode) {
  AwaitJoined(3);
  AwaitRemoved(0);
  ExpectConverged({0});
  world_.RunFor(Seconds(60));
  const std::uint64_t before = cluster_.network().counts().sent;
  world_.RunFor(Seconds(10));
  // Three idle nodes: eleven messages a second, one of them a health report, in six directions.
  EXPECT_LE(cluster_.network().counts().sent - before, 660u);
}

// No store is declared down during these tests, so only the decommission can move its replicas.
class ReplacedDisk : public Join {
 protected:
  ReplacedDisk() : Join(Seconds(3600)) {}

  bool IsTombstone(std::size_t node) {
    return cluster_.AnyPlacement()->View()->StateOf(cluster_.store(node)) == StoreState::kTombstone;
  }

  const std::size_t old_ = GetParam() % kFounders;
};

TEST_P(ReplacedDisk, TheOldStoreIsRemovedLongBeforeItCountsAsDown) {
  cluster_.CutPower(old_);
  AwaitJoined(3);
  cluster_.SetState(old_, StoreState::kDecommissioning);
  ASSERT_TRUE(world_.RunUntil([&] { return IsTombstone(old_); }, Seconds(120)))
      << monitor_.Describe();
  ExpectConverged({old_});
}

// A second node fails during the replacement, and the old disk is needed for a majority after all.
TEST_P(ReplacedDisk, TheOldDiskCanComeBackWhileItIsDecommissioned) {
  const std::size_t second = (old_ + 1) % kFounders;
  cluster_.CutPower(old_);
  AwaitJoined(3);
  cluster_.SetState(old_, StoreState::kDecommissioning);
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
  ExpectConverged({old_});
}

INSTANTIATE_TEST_SUITE_P(Seeds, ReplacedDisk, ::testing::Range(std::uint64_t{1}, std::uint64_t{4}));
INSTANTIATE_TEST_SUITE_P(Seeds, Join, ::testing::Range(std::uint64_t{1}, std::uint64_t{9}));

}  // namespace
}  // namespace rutile::sim
