#include "base/time.h"

#include <gtest/gtest.h>

namespace rutile {
namespace {

TEST(Duration, IsExactUpToTheMaximum) {
  const std::int64_t count = ToMilliseconds(kMaxDuration) - 1;
  EXPECT_EQ(ToMilliseconds(Milliseconds(count)), count);
  EXPECT_EQ(ToMilliseconds(Milliseconds(-count)), -count);
}

TEST(Duration, SaturatesAndLeavesRoomForADeadline) {
  const Instant now(std::chrono::years(10));
  for (const auto convert : {Seconds, Milliseconds, Microseconds}) {
    EXPECT_EQ(convert(INT64_MAX), kMaxDuration);
    EXPECT_EQ(convert(INT64_MIN), -kMaxDuration);
    EXPECT_GT(now + convert(INT64_MAX), now);
  }
}

}  // namespace
}  // namespace rutile
