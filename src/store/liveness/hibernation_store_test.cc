// Tests hibernation with thousands of idle regions on three simulated stores.

#include <gtest/gtest.h>

#include <cstdint>
#include <cstdlib>

#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

// Returns the number of regions. RUTILE_TEST_SCALE=10 raises it to ten thousand.
std::uint64_t Regions() {
  const char* scale = std::getenv("RUTILE_TEST_SCALE");
  return 1000 * (scale == nullptr ? 1 : std::strtoull(scale, nullptr, 10));
}

class HibernatingStores : public testing::SimulatedStores {
 protected:
  void Begin(std::uint64_t regions, bool hibernate = true) {
    options_.hibernate_regions = hibernate;
    SimulatedStores::Begin(regions);
  }

  std::size_t CountHibernated(std::size_t i) {
    std::size_t hibernated = 0;
    for (const ReplicaStatus& replica : Replicas(i)) hibernated += replica.hibernated ? 1 : 0;
    return hibernated;
  }

  // Returns whether the store serves a read synchronously, which it does only under a lease.
  bool ReadsImmediately(std::size_t i, std::uint64_t number) {
    const auto served = std::make_shared<bool>(false);
    store(i).Read({.region = RegionOf(number)}, [served](const ReadView* view, const RegionError*) {
      *served = view != nullptr;
    });
    return *served;
  }
  bool HasLease(std::size_t i, std::uint64_t number) {
    return store(i).GetLeaseState(RegionOf(number))->lease_until >
           processes_[i].machine->clock().Now();
  }

  std::uint64_t SentIn(Duration duration) {
    const std::uint64_t before = network_.counts().sent;
    world_.RunFor(duration);
    return network_.counts().sent - before;
  }
};

// The only messages are a store heartbeat every 150 ms in each of 6 directions. No replica ticks.
TEST_F(HibernatingStores, IdleRegionsSendNothingButStoreHeartbeats) {
  const std::uint64_t count = Regions();
  Begin(count);
  world_.RunFor(Seconds(6));
  EXPECT_EQ(count, CountLeaders());
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(count, CountHibernated(i));
  const std::uint64_t events = world_.events();
  const std::uint64_t sent = SentIn(Seconds(10));
  EXPECT_GE(sent, 390u);
  EXPECT_LE(sent, 410u);
  // The events are heartbeats, their passage through two executors, their arrival and housekeeping.
  // None depends on the number of regions. Ticks alone would add 20 per second for each replica.
  EXPECT_LT(world_.events() - events, 10'000u);
  EXPECT_EQ(count, CountLeaders());
}

// When a store goes down, the regions that it led elect new leaders about as fast as without
// hibernation. The other regions stay hibernated.
TEST_F(HibernatingStores, AStoreFailureWakesTheRegionsThatItLed) {
  const std::uint64_t count = Regions() / 10;
  Begin(count);
  world_.RunFor(Seconds(6));
  const std::size_t led = Leaders()[0];
  ASSERT_GT(led, 0u);
  ASSERT_LT(led, count);
  Kill(0);
  EXPECT_EQ(count - led, CountLeaders());
  // The default election timeout is 1 to 1.5 s. With many regions, some have split votes.
  world_.RunFor(Seconds(2));
  EXPECT_GE(CountLeaders(), count * 9 / 10);
  EXPECT_TRUE(world_.RunUntil([&] { return CountLeaders() == count; }, Seconds(8)))
      << CountLeaders();
  world_.RunFor(Seconds(5));
  // The regions hibernate again although one of three stores is down.
  EXPECT_EQ(count, CountHibernated(1));
  EXPECT_EQ(count, CountHibernated(2));
  EXPECT_EQ(count, CountLeaders());
  // The store returns, and all regions notice it.
  Start(0);
  world_.RunFor(Seconds(6));
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(count, CountHibernated(i));
  EXPECT_EQ(count, CountLeaders());
  for (const ReplicaStatus& replica : Replicas(0)) EXPECT_EQ(replica.last, replica.applied);
}

TEST_F(HibernatingStores, AWriteToAHibernatedRegionIsServedImmediately) {
  Begin(20);
  world_.RunFor(Seconds(6));
  std::size_t done = 0;
  for (std::size_t i = 0; i < kStores; ++i) {
    for (const LeaseState& state : processes_[i].store->ListLeaseStates()) {
      if (!state.is_leader) continue;
      Command command;
      command.mutations.push_back(
          {.kind = Mutation::Kind::kPut, .key = state.region->start_key, .value = "v"});
      processes_[i].store->Write({.region = state.region->id}, std::move(command),
                                 [&done](auto result) { done += result.index() == 0 ? 1u : 0u; });
    }
  }
  EXPECT_TRUE(world_.RunUntil([&] { return done == 20; }, Milliseconds(200))) << done;
  EXPECT_EQ(0u, CountHibernated(0));
  world_.RunFor(Seconds(4));
  EXPECT_EQ(20u, CountHibernated(0));
}

TEST_F(HibernatingStores, WithoutTheOptionRegionsHaveHeartbeatsOfTheirOwn) {
  Begin(20, false);
  world_.RunFor(Seconds(6));
  EXPECT_EQ(0u, CountHibernated(0));
  EXPECT_GT(SentIn(Seconds(10)), 20u * 2 * 2 * 90);
}

TEST_F(HibernatingStores, AHibernatedLeaderServesLeaseReadsWithoutWaking) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  world_.RunFor(Seconds(60));
  EXPECT_TRUE(ReadsImmediately(leader, 0));
  Kill((leader + 1) % kStores);
  world_.RunFor(Seconds(60));
  EXPECT_TRUE(ReadsImmediately(leader, 0));
  EXPECT_EQ(1u, CountHibernated(leader));
  Kill((leader + 2) % kStores);
  world_.RunFor(options_.lease);
  EXPECT_FALSE(ReadsImmediately(leader, 0));
}

TEST_F(HibernatingStores, ALeasePromiseEndsWithTheProcessThatGaveIt) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t follower = (leader + 1) % kStores;
  Kill((leader + 2) % kStores);
  world_.RunFor(Seconds(5));
  ASSERT_TRUE(HasLease(leader, 0));
  Kill(follower);
  Start(follower);
  EXPECT_TRUE(world_.RunUntil([&] { return !HasLease(leader, 0); }, options_.vote_refusal));
  world_.RunFor(Seconds(5));
  // If there are no new lease promises yet, the heartbeat round of this read collects them.
  ReadsImmediately(AwaitLeaderOf(0), 0);
  world_.RunFor(Seconds(5));
  EXPECT_TRUE(HasLease(AwaitLeaderOf(0), 0));
}

TEST_F(HibernatingStores, FollowerReadsDoNotPreventAnElectionAfterTheLeaderStepsDown) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  world_.RunFor(Seconds(5));
  store(old).ChangeMembers({.region = RegionOf(0)},
                           {{.kind = MemberStep::Kind::kDemote, .peer = {.id = PeerOf(0, old)}}},
                           [](const ChangeOutcome&) {});
  ASSERT_TRUE(world_.RunUntil([&] { return !LeaderOf(0).has_value(); }, Seconds(1)));
  // The TimeoutNow to the successor is lost.
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i != old) network_.Cut(StoreId(old + 1), StoreId(i + 1));
  }
  world_.RunFor(Milliseconds(50));
  network_.HealAll();
  ASSERT_FALSE(LeaderOf(0).has_value());
  for (int round = 0; round < 25; ++round) {
    for (std::size_t i = 0; i < kStores; ++i) {
      store(i).Read({.region = RegionOf(0), .from_follower = true},
                    [](const ReadView*, const RegionError*) {});
    }
    world_.RunFor(Milliseconds(200));
  }
  EXPECT_TRUE(LeaderOf(0).has_value());
}

TEST_F(HibernatingStores, ABusyLeaderSendsNoHeartbeats) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  world_.RunFor(Seconds(5));
  const std::uint64_t idle = SentIn(Seconds(9));
  constexpr std::uint64_t kWrites = 30;
  const std::uint64_t before = network_.counts().sent;
  for (std::uint64_t i = 0; i < kWrites; ++i) {
    Put(leader, 0, "k", "v", [](const WriteOutcome& outcome) { EXPECT_EQ(outcome.index(), 0u); });
    world_.RunFor(Milliseconds(300));
    EXPECT_TRUE(ReadsImmediately(leader, 0));
  }
  // Each write costs an append to each follower and its reply. The number of store heartbeats in
  // the interval may differ by one per direction.
  EXPECT_LE(network_.counts().sent - before, idle + 4 * kWrites + 6);
}

TEST_F(HibernatingStores, RegionsHibernateAgainAfterAPartition) {
  const std::uint64_t count = Regions() / 10;
  Begin(count);
  world_.RunFor(Seconds(6));
  network_.Partition({StoreId(1)}, {StoreId(2), StoreId(3)});
  world_.RunFor(Seconds(2));
  EXPECT_EQ(count, Leaders()[1] + Leaders()[2]);
  world_.RunFor(Seconds(20));
  network_.HealAll();
  world_.RunFor(Seconds(3));
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(count, CountHibernated(i));
  EXPECT_EQ(count, CountLeaders());
}

}  // namespace
}  // namespace rutile::store
