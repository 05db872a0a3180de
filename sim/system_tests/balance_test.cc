// Replicas that placement moves by itself: from nodes that die, and to those that have less.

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
        .plan_every = Seconds(1), .dead_after = Seconds(5), .merge_after = kMergeAfter};
    return options;
  }

  std::vector<store::Region> Led() {
    std::vector<store::Region> regions;
    for (std::size_t i = 0; i < kNodes; ++i) {
      if (!cluster_.is_up(i)) continue;
      for (const store::GateState& gate : cluster_.node(i)->store().Gates()) {
        const bool counts = gate.is_leader && gate.region->id >= store::kFirstUserRegion;
        if (counts) regions.push_back(*gate.region);
      }
    }
    return regions;
  }
  // Every region has all voters that it should have, and none on the node.
  bool IsWholeWithout(std::size_t node) {
    const std::vector<store::Region> regions = Led();
    return !regions.empty() && std::ranges::all_of(regions, [&](const store::Region& region) {
      return !region.joint && region.peers.size() == kVoters &&
             region.PeerOn(cluster_.store(node)) == nullptr &&
             std::ranges::all_of(region.peers, [](const store::Peer& peer) {
               return peer.role == store::PeerRole::kVoter;
             });
    });
  }
  void ExpectWell() {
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
  Splits splits_{world_, cluster_, {.interval = Seconds(1), .most_regions = 6}, GetParam()};
};

TEST_P(Balance, WhatADeadNodeHadIsMadeAnewAndItReturnsWithNothing) {
  world_.RunFor(Seconds(8));
  const std::size_t victim = GetParam() % kVoters;  // The first ones have the data.
  cluster_.CutPower(victim);
  ASSERT_TRUE(world_.RunUntil([&] { return IsWholeWithout(victim); }, Seconds(120)));
  cluster_.Start(victim);
  world_.RunFor(Seconds(10));
  ExpectWell();
}

TEST_P(Balance, ManyPartsAreScatteredAndLaterComeTogetherAgain) {
  splits_.Stop();
  world_.RunFor(Seconds(8));
  registers_.Stop();
  std::vector<std::string> borders;
  for (char last = 'a'; last <= 'x'; ++last)
    borders.push_back(codec::EncodeMemcomparable({&last, 1}));
  for (std::size_t i = 0; i < kNodes; ++i) {
    for (const store::GateState& gate : cluster_.node(i)->store().LedGates()) {
      cluster_.node(i)->splitter().Split({.region = gate.region->id, .epoch = gate.region->epoch},
                                         borders, [](const store::SplitOutcome&) {});
    }
  }
  world_.RunFor(kMergeAfter - Seconds(10));
  ASSERT_EQ(Led().size(), borders.size() + 1);
  std::set<std::set<StoreId>> homes;
  for (const store::Region& region : Led()) {
    std::set<StoreId> stores;
    for (const store::Peer& peer : region.peers) stores.insert(peer.store);
    homes.insert(stores);
  }
  EXPECT_GE(homes.size(), 10u);  // Of twenty.
  world_.RunFor(Seconds(120));
  EXPECT_EQ(monitor_.merges(), borders.size());
  ExpectWell();
}

// What was on its way there goes to another one instead.
TEST_P(Balance, WhoGetsAReplicaDiesToo) {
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
  ASSERT_TRUE(world_.RunUntil([&] { return IsWholeWithout(victim) && IsWholeWithout(target); },
                              Seconds(120)));
  cluster_.Start(victim);
  cluster_.Start(target);
  world_.RunFor(Seconds(10));
  ExpectWell();
}

// Its successor must find what was begun.
TEST_P(Balance, PlacementsLeaderDiesWhileReplicasMove) {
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
  ASSERT_TRUE(world_.RunUntil([&] { return IsWholeWithout(victim); }, Seconds(120)));
  cluster_.Start(victim);
  world_.RunFor(Seconds(10));
  ExpectWell();
}

INSTANTIATE_TEST_SUITE_P(Seeds, Balance, ::testing::Range(std::uint64_t{1}, std::uint64_t{9}));

}  // namespace
}  // namespace rutile::sim
