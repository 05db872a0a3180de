#include "base/backoff.h"

#include <gtest/gtest.h>

namespace rutile {
namespace {

TEST(Backoff, DoublesUpToItsLimitAndStartsAgainAfterAReset) {
  Backoff backoff(Seconds(1), Seconds(5));
  for (const int expected : {1, 2, 4, 5, 5}) EXPECT_EQ(backoff.Next(), Seconds(expected));
  backoff.Reset();
  EXPECT_EQ(backoff.Next(), Seconds(1));
}

TEST(Backoff, JitterKeepsAtLeastHalfOfTheDelay) {
  Backoff backoff(Seconds(1), Seconds(60));
  SeededRandom random(1);
  for (int i = 0; i < 100; ++i) {
    const Duration delay = backoff.Next(random);
    EXPECT_GE(delay, backoff.last() / 2);
    EXPECT_LT(delay, backoff.last());
  }
}

}  // namespace
}  // namespace rutile
