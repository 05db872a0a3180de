#include "txn/deadlock_detector.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/random.h"

namespace rutile::txn {
namespace {

using ::testing::ElementsAre;

WaitFor Wait(std::uint64_t waiter, std::uint64_t holder, std::string key = "k") {
  return {.waiter = Timestamp(waiter), .holder = Timestamp(holder), .key = std::move(key)};
}
DeadlockDetector::Id Id(std::uint64_t number, std::uint64_t store = 1) {
  return {.store = StoreId(store), .number = number};
}

TEST(DeadlockDetector, TwoTransactionsWaitingForEachOtherDeadlock) {
  DeadlockDetector detector(10);
  EXPECT_FALSE(detector.Add(Id(1), Wait(1, 2, "b")));
  const auto deadlock = detector.Add(Id(2), Wait(2, 1, "a"));
  ASSERT_TRUE(deadlock);
  EXPECT_EQ("a", deadlock->key);
  EXPECT_EQ(Timestamp(1), deadlock->holder);
  EXPECT_EQ(Wait(1, 2, "b"), deadlock->closing);
  EXPECT_THAT(deadlock->chain, ElementsAre(Wait(1, 2, "b"), Wait(2, 1, "a")));
  // The rejected wait is not recorded, so others may wait for its transaction.
  EXPECT_EQ(1u, detector.size());
  EXPECT_FALSE(detector.Add(Id(3), Wait(3, 2)));
}

TEST(DeadlockDetector, AWaitForSeveralHoldersCanDeadlockWithAnyOfThem) {
  DeadlockDetector detector(10);
  EXPECT_FALSE(detector.Add(Id(1), {Wait(1, 2), Wait(1, 3)}));
  EXPECT_TRUE(detector.Add(Id(2), Wait(2, 1)));
  EXPECT_TRUE(detector.Add(Id(3), Wait(3, 1)));
  EXPECT_FALSE(detector.Add(Id(1), {Wait(1, 3)}));
  EXPECT_FALSE(detector.Add(Id(2), Wait(2, 1)));
  EXPECT_TRUE(detector.Add(Id(4), {Wait(3, 9), Wait(3, 2)}));
}

TEST(DeadlockDetector, TheChainLeadsFromTheHolderToTheRequester) {
  DeadlockDetector detector(10);
  EXPECT_FALSE(detector.Add(Id(1), Wait(3, 4)));
  EXPECT_FALSE(detector.Add(Id(2), Wait(2, 3)));
  EXPECT_FALSE(detector.Add(Id(3), Wait(2, 9)));  // A dead end.
  EXPECT_FALSE(detector.Add(Id(4), Wait(9, 3, "other way")));
  EXPECT_FALSE(detector.Add(Id(5), Wait(1, 2)));
  const auto deadlock = detector.Add(Id(6), Wait(4, 1));
  ASSERT_TRUE(deadlock);
  ASSERT_GE(deadlock->chain.size(), 4u);
  EXPECT_EQ(Wait(1, 2), deadlock->chain.front());
  EXPECT_EQ(Wait(4, 1), deadlock->chain.back());
  EXPECT_EQ(Wait(3, 4), deadlock->closing);
  for (std::size_t i = 1; i < deadlock->chain.size(); ++i) {
    EXPECT_EQ(deadlock->chain[i - 1].holder, deadlock->chain[i].waiter);
  }
}

TEST(DeadlockDetector, RemovedWaitsCauseNoDeadlock) {
  DeadlockDetector detector(10);
  const auto closes = [&] {
    const bool found = detector.Add(Id(9), Wait(2, 1)).has_value();
    detector.Remove(Id(9));
    return found;
  };
  const auto add = [&] { EXPECT_FALSE(detector.Add(Id(1), Wait(1, 2))); };
  add();
  EXPECT_TRUE(closes());
  detector.Remove(Id(1));
  EXPECT_FALSE(closes());
  add();
  detector.RemoveStore(StoreId(2));
  EXPECT_TRUE(closes());
  detector.RemoveStore(StoreId(1));
  EXPECT_FALSE(closes());
  EXPECT_EQ(0u, detector.size());
  // Reusing an id replaces the wait, here by one for another holder.
  add();
  EXPECT_FALSE(detector.Add(Id(1), Wait(1, 3)));
  EXPECT_FALSE(closes());
}

TEST(DeadlockDetector, WaitsWithOneNumberFromTwoStoresAreDistinct) {
  DeadlockDetector detector(10);
  EXPECT_FALSE(detector.Add(Id(1, 1), Wait(1, 2)));
  EXPECT_FALSE(detector.Add(Id(1, 2), Wait(3, 4)));
  EXPECT_EQ(2u, detector.size());
}

TEST(DeadlockDetector, RecordsNoMoreThanMaxWaits) {
  DeadlockDetector detector(1);
  EXPECT_FALSE(detector.Add(Id(1), Wait(1, 2)));
  EXPECT_FALSE(detector.Add(Id(2), Wait(3, 4)));
  EXPECT_EQ(1u, detector.size());
  EXPECT_TRUE(detector.Add(Id(3), Wait(2, 1)));
}

TEST(DeadlockDetector, AHandOverVisitsOnlyWhatTheNewHolderWaitsFor) {
  DeadlockDetector detector(2000);
  detector.SetHolders(StoreId(1), "hot", {Timestamp(1)});
  for (std::uint64_t i = 10; i < 1010; ++i) EXPECT_FALSE(detector.Add(Id(i), Wait(i, 0, "hot")));
  detector.SetHolders(StoreId(2), "b", {Timestamp(500), Timestamp(600)});
  EXPECT_FALSE(detector.Add(Id(1, 2), Wait(3, 0, "b")));
  EXPECT_TRUE(detector.SetHolders(StoreId(1), "hot", {Timestamp(2)}).empty());
  const auto victims = detector.SetHolders(StoreId(1), "hot", {Timestamp(2), Timestamp(3)});
  ASSERT_EQ(2u, victims.size());
  EXPECT_EQ(Id(500), victims[0].id);
  EXPECT_THAT(victims[0].deadlock.chain, ElementsAre(Wait(3, 500, "b"), Wait(500, 3, "hot")));
  EXPECT_EQ(Id(600), victims[1].id);
  EXPECT_LT(detector.edges_visited(), 20u);
}

TEST(DeadlockDetector, AnUpgraderWaitsOnlyForTheOtherHolders) {
  DeadlockDetector detector(10);
  detector.SetHolders(StoreId(1), "k", {Timestamp(1), Timestamp(2), Timestamp(3)});
  EXPECT_FALSE(detector.Add(Id(1), Wait(1, 0)));
  EXPECT_FALSE(detector.Add(Id(2), Wait(4, 0)));
  EXPECT_TRUE(detector.SetHolders(StoreId(1), "k", {Timestamp(1), Timestamp(2)}).empty());
  EXPECT_TRUE(detector.Add(Id(3), Wait(2, 0)));
  // The holders are removed with their store.
  detector.RemoveStore(StoreId(1));
  EXPECT_FALSE(detector.Add(Id(1), Wait(1, 0)));
  EXPECT_FALSE(detector.Add(Id(3), Wait(2, 0)));
}

// The reference is the transitive closure of the wait-for graph, recomputed at each step.
TEST(DeadlockDetector, FindsExactlyTheRealCycles) {
  SeededRandom random(7);
  DeadlockDetector detector(1000);
  std::map<std::uint64_t, WaitFor> waits;
  std::size_t cycles = 0;
  for (std::uint64_t i = 0; i < 3000; ++i) {
    if (random.OneIn(2) && !waits.empty()) {
      const std::uint64_t gone = i - 1 - random.Below(std::min<std::uint64_t>(i, 12));
      detector.Remove(Id(gone));
      waits.erase(gone);
      continue;
    }
    const WaitFor wait = Wait(1 + random.Below(8), 11 + random.Below(8));
    WaitFor made = wait;
    made.holder = Timestamp(1 + (wait.holder.value() - 11 + wait.waiter.value()) % 8);
    if (made.holder == made.waiter) continue;
    std::set<Timestamp> reached = {made.holder};
    for (std::size_t before = 0; before != reached.size();) {
      before = reached.size();
      for (const auto& [number, other] : waits) {
        if (reached.contains(other.waiter)) reached.insert(other.holder);
      }
    }
    const bool is_cycle = reached.contains(made.waiter);
    ASSERT_EQ(is_cycle, detector.Add(Id(i), made).has_value()) << i;
    if (!is_cycle) waits.emplace(i, made);
    cycles += is_cycle ? 1 : 0;
  }
  EXPECT_GT(cycles, 100u);
}

}  // namespace
}  // namespace rutile::txn
