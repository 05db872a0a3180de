#include "base/token_bucket.h"

#include <gtest/gtest.h>

namespace rutile {
namespace {

TEST(TokenBucket, StartsFullAndEarnsNoMoreThanItsBurst) {
  TokenBucket bucket(Seconds(2));
  bucket.Refill(Instant(Seconds(5)), 10);
  EXPECT_EQ(bucket.balance(), 20);
  bucket.Take(50);
  EXPECT_EQ(bucket.TimeFor(0), Seconds(3));
  bucket.Refill(Instant(Seconds(1000)), 10);
  EXPECT_EQ(bucket.balance(), 20);
}

TEST(TokenBucket, ACallerMayPayBeforeTheFirstRefill) {
  TokenBucket bucket(Seconds(2));
  bucket.Take(5);
  bucket.Refill(Instant(Seconds(5)), 10);
  EXPECT_EQ(bucket.balance(), 15);
}

TEST(TokenBucket, ANewRateAppliesOnlyToLaterTime) {
  TokenBucket bucket(Seconds(100), /*initial=*/1);
  bucket.Refill(Instant(Seconds(5)), 10);
  EXPECT_EQ(bucket.balance(), 1);
  bucket.Refill(Instant(Seconds(6)), 1000);
  EXPECT_EQ(bucket.balance(), 11);
}

TEST(TokenBucket, ARateOfZeroEarnsNothing) {
  TokenBucket bucket(Seconds(2), /*initial=*/1);
  bucket.Refill(Instant(Seconds(5)), 0);
  bucket.Take(1);
  bucket.Refill(Instant(Seconds(50)), 0);
  EXPECT_FALSE(bucket.has_tokens());
  EXPECT_EQ(bucket.TimeFor(1), Seconds(3600));
}

}  // namespace
}  // namespace rutile
