#include "job/stall_detector.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::job {
namespace {

using ::testing::HasSubstr;
using ::testing::Optional;

TEST(StallDetector, WarnsAtDoublingIntervalsWhileTheResolvedTimestampStandsStill) {
  StallDetector progress;
  const client::WatchBatch stalled{.resolved_ts = 100};
  EXPECT_EQ(progress.OnWait(Seconds(60), std::nullopt), std::nullopt);
  EXPECT_EQ(progress.OnWait(Seconds(1), stalled), std::nullopt);
  EXPECT_EQ(progress.OnWait(Seconds(9), stalled), std::nullopt);
  EXPECT_THAT(progress.OnWait(Seconds(1), stalled), Optional(HasSubstr("for 10 s")));
  EXPECT_EQ(progress.OnWait(Seconds(9), std::nullopt), std::nullopt);
  EXPECT_THAT(progress.OnWait(Seconds(1), std::nullopt), Optional(HasSubstr("for 20 s")));
  EXPECT_EQ(progress.OnWait({}, client::WatchBatch{.resolved_ts = 101}), "the watch has resumed");
  EXPECT_THAT(progress.OnWait(Seconds(10), std::nullopt), Optional(HasSubstr("for 10 s")));
}

TEST(StallDetector, ALiveWatchAdvancesWithEveryBatch) {
  StallDetector progress;
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(progress.OnWait(Seconds(9), client::WatchBatch()), std::nullopt);
  }
  EXPECT_THAT(progress.OnWait(Seconds(10), std::nullopt), Optional(HasSubstr("warning")));
}

TEST(StallDetector, ASlowTransferIsNoStall) {
  StallDetector progress;
  const client::WatchBatch busy{.resolved_ts = 100, .transfer_time = Seconds(9)};
  for (int i = 0; i < 5; ++i) EXPECT_EQ(progress.OnWait(Seconds(9), busy), std::nullopt);
}

}  // namespace
}  // namespace rutile::job
