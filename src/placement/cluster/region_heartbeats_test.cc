#include "placement/cluster/region_heartbeats.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::placement {
namespace {

TEST(RegionHeartbeatQueue, ChangeIsReportedImmediatelyAndRepeatedAFewTimes) {
  RegionHeartbeatQueue queue;
  queue.OnChanged(RegionId(7));
  EXPECT_THAT(queue.TakeDue(/*is_regular=*/false), testing::ElementsAre(RegionId(7)));
  EXPECT_THAT(queue.TakeDue(/*is_regular=*/false), testing::IsEmpty())
      << "an immediate repeat would be lost along with the first report";
  for (int i = 1; i < RegionHeartbeatQueue::kRepeats; ++i) {
    EXPECT_THAT(queue.TakeDue(/*is_regular=*/true), testing::ElementsAre(RegionId(7)));
  }
  EXPECT_THAT(queue.TakeDue(/*is_regular=*/true), testing::IsEmpty());
}

TEST(RegionHeartbeatQueue, EveryRegionIsReportedWithinTwoMinutes) {
  EXPECT_EQ(RegionHeartbeatQueue::RotatingShare(5), 30u);
  EXPECT_EQ(RegionHeartbeatQueue::RotatingShare(3000), 100u);
  EXPECT_EQ(RegionHeartbeatQueue::RotatingShare(120'000), 1000u);
}

}  // namespace
}  // namespace rutile::placement
