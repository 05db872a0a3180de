// Tests the classes that divide a resource: FairQueue and RateSplit.

#include <gtest/gtest.h>

#include "admission/fair_queue.h"
#include "admission/rate_split.h"

namespace rutile::admission {
namespace {

TEST(FairQueue, OneImportantItemPassesAHundredOthers) {
  FairQueue<int> queue;
  for (int i = 0; i < 100; ++i) queue.Push({.level = Level::kLow}, 1, i);
  EXPECT_EQ(queue.CountAhead({.level = Level::kLow}, 1), 100U);
  EXPECT_EQ(queue.CountAhead({.level = Level::kHigh}, 1), 0U);
  queue.Push({.level = Level::kHigh}, 1, -1);
  for (int i = -1; i < 100; ++i) EXPECT_EQ(queue.Pop(), i);
  EXPECT_TRUE(queue.empty());
}

TEST(FairQueue, OnlyALongerQueueMakesRoom) {
  FairQueue<int> queue;
  for (int i = 0; i < 3; ++i) queue.Push({.connection = 1}, 1, i);
  EXPECT_EQ(queue.EvictFor({.connection = 1}), std::nullopt);
  EXPECT_EQ(queue.EvictFor({.connection = 2}), 2);
  queue.Push({.connection = 2}, 1, 9);
  EXPECT_EQ(queue.EvictFor({.connection = 2}), std::nullopt);
}

TEST(RateSplit, AModestClientLeavesTheRestToTheOthers) {
  RateSplit split;
  const Instant later = Instant() + Seconds(1);
  EXPECT_DOUBLE_EQ(split.ShareOf(1, 900), 900);
  split.Report(1, 100, later);
  split.Report(2, RateSplit::kSaturated, later);
  split.Report(3, RateSplit::kSaturated, later + Seconds(1));
  EXPECT_DOUBLE_EQ(split.ShareOf(1, 900), 100);
  EXPECT_DOUBLE_EQ(split.ShareOf(2, 900), 400);
  EXPECT_GT(split.ShareOf(4, 900), 0);
  split.Expire(later);
  EXPECT_DOUBLE_EQ(split.ShareOf(3, 900), 900);
}

}  // namespace
}  // namespace rutile::admission
