#include "transfer/repository/wall_times.h"

#include <gmock/gmock.h>

namespace rutile::backup {
namespace {

TEST(WallTimes, DoubtsTimesWithinAPeriodAndBeforeAJump) {
  codec::ClockErrors errors{.periods = {{.from_ms = 5000, .to_ms = 9000, .ahead_ms = 20'000}}};
  const std::optional<TimeDoubt> within = FindTimeDoubt(errors, 9000);
  ASSERT_TRUE(within);
  EXPECT_TRUE(within->is_serious);
  EXPECT_THAT(within->text, ::testing::ContainsRegex("00:05.* to .*00:09.*20s ahead of"));
  EXPECT_FALSE(FindTimeDoubt(errors, 4999));
  errors.periods[0].follows_jump = true;
  EXPECT_FALSE(FindTimeDoubt(errors, 4999).value().is_serious);
  EXPECT_FALSE(FindTimeDoubt(errors, 9001));
}

}  // namespace
}  // namespace rutile::backup
