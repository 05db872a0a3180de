#include "codec/clock_errors.h"

#include <gmock/gmock.h>

namespace rutile::codec {
namespace {

TEST(ClockErrors, HasGoldenBytes) {
  const ClockErrors errors{
      .periods = {{5, 300, -2, true}}, .is_held = true, .ahead_of_writer_ms = 7};
  const std::string golden("\1\1\5\xAC\2\xFE\xFF\xFF\xFF\xFF\xFF\xFF\xFF\1\1\7\0\0\0\0\0\0\0", 23);
  EXPECT_EQ(errors.Encode(), golden);
  EXPECT_EQ(ClockErrors::Decode(golden), errors);
  EXPECT_EQ(ClockErrors::Decode(golden.substr(0, 20)), ClockErrors());
}

TEST(ClockErrors, PeriodCoversTheTimesThatLateTimestampsHaveUsed) {
  ClockErrors errors;
  errors.Observe(99'000, 1500, false);
  errors.Observe(100'000, -20'000, true);
  errors.Observe(101'000, -1500, false);
  errors.Observe(102'000, 0, false);
  EXPECT_THAT(errors.periods, ::testing::ElementsAre(ClockError{79'000, 102'000, -20'000, true}));
}

TEST(ClockErrors, OldestPeriodsAreMergedAndNotForgotten) {
  ClockErrors errors;
  for (std::uint64_t i = 1; i <= 100; ++i) errors.Observe(i * 10'000, i % 2 == 1 ? 5000 : 0, false);
  ASSERT_EQ(errors.periods.size(), ClockErrors::kMaxPeriods);
  EXPECT_TRUE(errors.periods.front().Contains(10'000));
}

}  // namespace
}  // namespace rutile::codec
