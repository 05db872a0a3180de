// Tests that the balancer moves replicas automatically: away from nodes that are down, and onto
// nodes that have fewer replicas.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "codec/memcomparable.h"
#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/splits.h"
#include "sim/workloads/workload.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using ::testing::IsEmpty;

constexpr std::size_t kNodes = 6;
constexpr std::size_t kVoters = 3;
constexpr Duration kMergeAfter = Seconds(300);

class Balance : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  Balance() {
    for (std::size_t i = 0; i < kNodes; ++i) cluster_.Start(i);
    monitor_.Start();
    registers_.Start();
    splits_.Start();
  }

  static Cluster::Options Options() {
    Cluster::Options options;
    options.machines.resize(kNodes);
    options.replicas = kVoters;
    for (Machine::Options& machine : options.machines) {
      machine.disk.sync = {Microseconds(300), Milliseconds(2)};
    }
    options.wal.segment_bytes = 1 << 16;
    options.balance = {
        .plan_interval = Seconds(1), .max_down_time = Seconds(5), .merge_after = kMergeAfter};
    return options;
  }

  // Returns the descriptor of each user region as its leader sees it.
  std::vector<store::Region> LeaderRegions() {
    std::vector<store::Region> regions;
    for (std::size_t i = 0; i < kNodes; ++i) {
      if (!cluster_.is_up(i)) continue;
      for (const store::LeaseState& lease : cluster_.node(i)->store().ListLeaseStates()) {
        const bool counts = lease.is_leader && lease.region->id >= store::kFirstUserRegion;
        if (counts) regions.push_back(*lease.region);
      }
    }
    return regions;
  }
  // Returns whether every region has exactly kVoters peers, all voters and none on `node`.
  bool IsFullyReplicatedWithout(std::size_t node) {
    const std::vector<store::Region> regions = LeaderRegions();
    return !regions.empty() && std::ranges::all_of(regions, [&](const store::Region& region) {
      return !region.joint && region.peers.size() == kVoters &&
             region.PeerOn(cluster_.store(node)) == nullptr &&
             std::ranges::all_of(region.peers, [](const store::Peer& peer) {
               return peer.role == store::PeerRole::kVoter;
             });
    });
  }
  void ExpectConverged() {
    splits_.Stop();
    registers_.Stop();
    const Duration end = world_.Now() + Seconds(120);
    while (!registers_.is_idle() || !monitor_.HasConverged()) {
      ASSERT_LT(world_.Now(), end) << monitor_.Describe();
      world_.RunFor(Milliseconds(50));
    }
    EXPECT_THAT(cluster_.violations(), IsEmpty());
    EXPECT_THAT(monitor_.problems(), IsEmpty());
    EXPECT_THAT(registers_.Check(), IsEmpty());
    EXPECT_GT(registers_.completed(), 300u);
  }

  World world_{GetParam()};
  Cluster cluster_{world_, Options()};
  Monitor monitor_{world_, cluster_, Milliseconds(20)};
  RegisterWorkload registers_{world_, cluster_, {.timeout = Milliseconds(300)}};
  Splits splits_{world_, cluster_, {.interval = Seconds(1), .max_regions = 6}, GetParam()};
};

TEST_P(Balance, ReplicasOfADownNodeAreReplacedAndItReturnsEmpty) {
  world_.RunFor(Seconds(8));
  const std::size_t victim = GetParam() % kVoters;  // The first kVoters nodes hold the replicas.
  cluster_.CutPower(victim);
  ASSERT_TRUE(world_.RunUntil([&] { return IsFullyReplicatedWithout(victim); }, Seconds(120)));
  cluster_.Start(victim);
  world_.RunFor(Seconds(10));
  ExpectConverged();
}

TEST_P(Balance, SplitRegionsAreScatteredAndLaterMerged) {
  splits_.Stop();
  world_.RunFor(Seconds(8));
  registers_.Stop();
  std::vector<std::string> split_keys;
  for (char last = 'a'; last <= 'x'; ++last)
    split_keys.push_back(codec::EncodeMemcomparable({&last, 1}));
  for (std::size_t i = 0; i < kNodes; ++i) {
    for (const store::LeaseState& lease : cluster_.node(i)->store().ListLeaderLeaseStates()) {
      cluster_.node(i)->splitter().Split({.region = lease.region->id, .epoch = lease.region->epoch},
                                         split_keys, [](const store::SplitOutcome&) {});
    }
  }
  world_.RunFor(kMergeAfter - Seconds(10));
  ASSERT_EQ(LeaderRegions().size(), split_keys.size() + 1);
  std::set<std::set<StoreId>> store_sets;
  for (const store::Region& region : LeaderRegions()) {
    std::set<StoreId> stores;
    for (const store::Peer& peer : region.peers) stores.insert(peer.store);
    store_sets.insert(stores);
  }
  EXPECT_GE(store_sets.size(), 10u);  // There are 20 possible sets.
  world_.RunFor(Seconds(120));
  EXPECT_EQ(monitor_.merges(), split_keys.size());
  ExpectConverged();
}

// The replica that was moving to the dead target must move to another node instead.
TEST_P(Balance, TheTargetOfAMoveDiesToo) {
  world_.RunFor(Seconds(8));
  const std::size_t victim = GetParam() % kVoters;
  cluster_.CutPower(victim);
  std::size_t target = kNodes;
  const auto moves = [&] {
    const std::size_t other = (victim + 1) % kVoters;
    const auto state = cluster_.node(other)->placement().View();
    if (!state->moves.empty()) target = state->moves.begin()->second.to.value() - 1;
    return target < kNodes;
  };
  ASSERT_TRUE(world_.RunUntil(moves, Seconds(60)));
  cluster_.CutPower(target);
  ASSERT_TRUE(world_.RunUntil(
      [&] { return IsFullyReplicatedWithout(victim) && IsFullyReplicatedWithout(target); },
      Seconds(120)));
  cluster_.Start(victim);
  cluster_.Start(target);
  world_.RunFor(Seconds(10));
  ExpectConverged();
}

// The new placement leader must resume the moves in progress.
TEST_P(Balance, ThePlacementLeaderDiesWhileReplicasMove) {
  world_.RunFor(Seconds(8));
  const std::size_t victim = GetParam() % kVoters;
  cluster_.CutPower(victim);
  world_.RunFor(Seconds(7) + Milliseconds(static_cast<std::int64_t>(GetParam() * 211 % 3000)));
  std::size_t leader = kNodes;
  for (std::size_t i = 0; i < kNodes; ++i) {
    if (cluster_.is_up(i) && cluster_.node(i)->placement().IsLeader()) leader = i;
  }
  if (leader < kNodes) {
    cluster_.CutPower(leader);
    world_.RunFor(Seconds(2));
    cluster_.Start(leader);
  }
  ASSERT_TRUE(world_.RunUntil([&] { return IsFullyReplicatedWithout(victim); }, Seconds(120)));
  cluster_.Start(victim);
  world_.RunFor(Seconds(10));
  ExpectConverged();
}

TEST(BalanceWithAFrozenNode, NoMergeBlocksARegionUntilTheNodeResumes) {
  World world(1);
  Cluster::Options options;
  options.machines.resize(kVoters);
  options.replicas = kVoters;
  options.balance = {.plan_interval = Seconds(1), .merge_after = Seconds(10)};
  Cluster cluster(world, options);
  for (std::size_t i = 0; i < kVoters; ++i) cluster.Start(i);
  world.RunFor(Seconds(30));
  std::size_t observer = 0;  // It leads placement, so planning continues during the freeze.
  for (std::size_t i = 0; i < kVoters; ++i) {
    for (const store::LeaseState& lease : cluster.node(i)->store().ListLeaderLeaseStates()) {
      if (lease.region->id < store::kFirstUserRegion) {
        observer = i;
        continue;
      }
      cluster.node(i)->splitter().Split({.region = lease.region->id, .epoch = lease.region->epoch},
                                        {codec::EncodeMemcomparable("m")},
                                        [](const store::SplitOutcome&) {});
    }
  }
  const auto is_merging = [&] {
    return std::ranges::any_of(
        cluster.node(observer)->store().ListLeaseStates(),
        [](const store::LeaseState& lease) { return lease.region->pending_merge.has_value(); });
  };
  world.RunFor(Seconds(5));
  Machine& frozen = cluster.machine((observer + 1) % kVoters);
  frozen.Pause();
  EXPECT_FALSE(world.RunUntil(is_merging, Seconds(20)));
  frozen.Resume();
  EXPECT_TRUE(world.RunUntil(is_merging, Seconds(120)));
}

INSTANTIATE_TEST_SUITE_P(Seeds, Balance, ::testing::Range(std::uint64_t{1}, std::uint64_t{9}));

}  // namespace
}  // namespace rutile::sim
