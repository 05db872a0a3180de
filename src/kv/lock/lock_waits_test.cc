#include "kv/lock/lock_waits.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::kv {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using txn::Timestamp;

KeyHolders Exclusive(std::uint64_t start) { return {.starts = {Timestamp(start)}}; }
KeyHolders Shared(std::uint64_t one, std::uint64_t other, bool is_open) {
  return {.starts = {Timestamp(one), Timestamp(other)}, .is_open = is_open};
}

TEST(LockWaits, WaitersAreOrderedByStartTsThenByArrival) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  waits.Add(WaitId(2), {.key = "a", .start = Timestamp(20)}, Exclusive(9));
  waits.Add(WaitId(3), {.key = "a", .start = Timestamp(20)}, Exclusive(9));
  waits.SetHolders("a", {});
  EXPECT_EQ(WaitId(2), waits.TakeNext("a"));
  EXPECT_EQ(WaitId(3), waits.TakeNext("a"));
  EXPECT_EQ(WaitId(1), waits.TakeNext("a"));
  EXPECT_EQ(std::nullopt, waits.TakeNext("a"));
  EXPECT_EQ(0u, waits.size());
}

TEST(LockWaits, NoWaiterIsWokenWhileTheKeyIsHeld) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  EXPECT_EQ(std::nullopt, waits.TakeNext("a"));
  waits.SetHolders("a", {});
  EXPECT_THAT(waits.SetHolders("a", Exclusive(8)), ElementsAre(WaitId(1)));
  EXPECT_EQ(std::nullopt, waits.TakeNext("a"));
  EXPECT_EQ(Exclusive(8), waits.HoldersOf("a"));
}

// A later waiter has read the lock more recently.
TEST(LockWaits, AllWaitForTheHolderThatTheNewestWaiterSaw) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  EXPECT_THAT(waits.Add(WaitId(2), {.key = "a", .start = Timestamp(31)}, Exclusive(9)),
              ElementsAre(WaitId(2)));
  EXPECT_THAT(waits.Add(WaitId(3), {.key = "a", .start = Timestamp(32)}, Exclusive(10)),
              ElementsAre(WaitId(1), WaitId(2), WaitId(3)));
  EXPECT_THAT(waits.SetHolders("a", Exclusive(10)), IsEmpty());
}

TEST(LockWaits, ARemovedWaiterIsNotWoken) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  waits.Add(WaitId(2), {.key = "b", .start = Timestamp(30)}, Exclusive(9));
  EXPECT_TRUE(waits.Remove(WaitId(1)));
  EXPECT_FALSE(waits.Remove(WaitId(1)));
  EXPECT_EQ(nullptr, waits.Find(WaitId(1)));
  EXPECT_FALSE(waits.HasWaiters("a"));
  EXPECT_TRUE(waits.HasWaiters("b"));
  EXPECT_THAT(waits.SetHolders("a", Exclusive(5)), IsEmpty());
  EXPECT_EQ(std::nullopt, waits.TakeNext("a"));
}

TEST(LockWaits, AnOpenSharedLockWakesTheNextWaiter) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  waits.Add(WaitId(2), {.key = "a", .start = Timestamp(31)}, Exclusive(9));
  waits.SetHolders("a", Shared(10, 11, true));
  EXPECT_EQ(WaitId(1), waits.TakeNext("a"));
  waits.SetHolders("a", Shared(10, 11, false));
  EXPECT_EQ(std::nullopt, waits.TakeNext("a"));
  EXPECT_TRUE(waits.HoldersOf("a").Has(Timestamp(11)));
  EXPECT_FALSE(waits.HoldersOf("a").Has(Timestamp(12)));
}

TEST(LockWaits, TheLastSharedHolderIsWokenToUpgrade) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(5)}, Shared(9, 10, false));
  waits.Add(WaitId(2), {.key = "a", .start = Timestamp(9)}, Shared(9, 10, false));
  EXPECT_EQ(std::nullopt, waits.TakeNext("a"));
  waits.SetHolders("a", Exclusive(10));
  EXPECT_EQ(std::nullopt, waits.TakeNext("a"));
  waits.SetHolders("a", Exclusive(9));
  EXPECT_EQ(WaitId(2), waits.TakeNext("a"));
  EXPECT_EQ(std::nullopt, waits.TakeNext("a"));
}

}  // namespace
}  // namespace rutile::kv
