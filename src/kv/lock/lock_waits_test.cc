#include "kv/lock/lock_waits.h"

#include <gtest/gtest.h>

namespace rutile::kv {
namespace {

using txn::Timestamp;

KeyHolders Exclusive(std::uint64_t start) { return {.starts = {Timestamp(start)}}; }
KeyHolders Shared(std::uint64_t one, std::uint64_t other, bool is_open) {
  return {.starts = {Timestamp(one), Timestamp(other)}, .is_open = is_open};
}

std::optional<WaitId> TakeNextWaiter(LockWaits& waits, const std::string& key) {
  const std::optional<WaitId> next = waits.Next(key);
  if (next) waits.Remove(*next);
  return next;
}

TEST(LockWaits, AWaiterSeesOnlyTheHandOversDuringItsWait) {
  LockWaits waits;
  const Instant now = Instant() + Seconds(1);
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  waits.SetHolders("a", Exclusive(10), now);
  waits.Add(WaitId(2), {.key = "a", .start = Timestamp(31)}, Exclusive(10));
  waits.SetHolders("a", Exclusive(10), now + Seconds(1));
  EXPECT_TRUE(waits.HoldersChangedAt(WaitId(1)) == now);
  EXPECT_FALSE(waits.HoldersChangedAt(WaitId(2)));
}

TEST(LockWaits, WaitersAreOrderedByStartTsThenByArrival) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  waits.Add(WaitId(2), {.key = "a", .start = Timestamp(20)}, Exclusive(9));
  waits.Add(WaitId(3), {.key = "a", .start = Timestamp(20)}, Exclusive(9));
  waits.SetHolders("a", {}, Instant());
  EXPECT_EQ(WaitId(2), TakeNextWaiter(waits, "a"));
  EXPECT_EQ(WaitId(3), TakeNextWaiter(waits, "a"));
  EXPECT_EQ(WaitId(1), TakeNextWaiter(waits, "a"));
  EXPECT_EQ(std::nullopt, TakeNextWaiter(waits, "a"));
  EXPECT_EQ(0u, waits.size());
}

TEST(LockWaits, NoWaiterIsWokenWhileTheKeyIsHeld) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  EXPECT_EQ(std::nullopt, TakeNextWaiter(waits, "a"));
  waits.SetHolders("a", {}, Instant());
  waits.SetHolders("a", Exclusive(8), Instant());
  EXPECT_EQ(std::nullopt, TakeNextWaiter(waits, "a"));
  EXPECT_EQ(Exclusive(8), waits.HoldersOf("a"));
}

// A later waiter has read the lock more recently.
TEST(LockWaits, AllWaitForTheHolderThatTheNewestWaiterSaw) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  waits.Add(WaitId(2), {.key = "a", .start = Timestamp(31)}, Exclusive(10));
  EXPECT_EQ(Exclusive(10), waits.HoldersOf("a"));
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
  waits.SetHolders("a", Exclusive(5), Instant());
  EXPECT_EQ(std::nullopt, TakeNextWaiter(waits, "a"));
}

TEST(LockWaits, AnOpenSharedLockWakesTheNextWaiter) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(30)}, Exclusive(9));
  waits.Add(WaitId(2), {.key = "a", .start = Timestamp(31)}, Exclusive(9));
  waits.SetHolders("a", Shared(10, 11, true), Instant());
  EXPECT_EQ(WaitId(1), TakeNextWaiter(waits, "a"));
  waits.SetHolders("a", Shared(10, 11, false), Instant());
  EXPECT_EQ(std::nullopt, TakeNextWaiter(waits, "a"));
  EXPECT_TRUE(waits.HoldersOf("a").Has(Timestamp(11)));
  EXPECT_FALSE(waits.HoldersOf("a").Has(Timestamp(12)));
}

TEST(LockWaits, TheLastSharedHolderIsWokenToUpgrade) {
  LockWaits waits;
  waits.Add(WaitId(1), {.key = "a", .start = Timestamp(5)}, Shared(9, 10, false));
  waits.Add(WaitId(2), {.key = "a", .start = Timestamp(9)}, Shared(9, 10, false));
  EXPECT_EQ(std::nullopt, TakeNextWaiter(waits, "a"));
  waits.SetHolders("a", Exclusive(10), Instant());
  EXPECT_EQ(std::nullopt, TakeNextWaiter(waits, "a"));
  waits.SetHolders("a", Exclusive(9), Instant());
  EXPECT_EQ(WaitId(2), TakeNextWaiter(waits, "a"));
  EXPECT_EQ(std::nullopt, TakeNextWaiter(waits, "a"));
}

}  // namespace
}  // namespace rutile::kv
