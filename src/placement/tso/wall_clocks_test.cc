#include "placement/tso/wall_clocks.h"

#include <gmock/gmock.h>

namespace rutile::placement {
namespace {

constexpr std::uint64_t kWall = 1'700'000'000'000;
constexpr Instant kNow = Instant(Seconds(100));

TEST(WallClocks, OutlierIsSkewed) {
  WallClocks clocks;
  clocks.Record(StoreId(1), kWall, kNow);
  clocks.Record(StoreId(2), kWall + 300, kNow);
  clocks.Record(StoreId(3), kWall + 7000, kNow);
  EXPECT_FALSE(clocks.SkewMs(StoreId(1), kNow));
  EXPECT_FALSE(clocks.SkewMs(StoreId(2), kNow));
  EXPECT_EQ(clocks.SkewMs(StoreId(3), kNow), 7000);
}

TEST(WallClocks, MajorityCountsTheNodesThatHaveNotReported) {
  const auto range = [](std::size_t nodes) {
    const auto time = ClockReadings{.wall_ms = {10, 20, 30}, .nodes = nodes}.Majority();
    return time ? std::vector{time->earliest_ms, time->latest_ms} : std::vector<std::uint64_t>();
  };
  EXPECT_THAT(range(3), ::testing::ElementsAre(20, 20));
  EXPECT_THAT(range(5), ::testing::ElementsAre(10, 30));
  EXPECT_TRUE(range(6).empty());
}

TEST(WallClocks, TwoClocksThatDisagreeAreBothSkewed) {
  WallClocks clocks;
  clocks.Record(StoreId(1), kWall, kNow);
  EXPECT_FALSE(clocks.SkewMs(StoreId(1), kNow)) << "alone";
  clocks.Record(StoreId(2), kWall + 1500, kNow);
  EXPECT_EQ(clocks.SkewMs(StoreId(1), kNow), -1500);
  EXPECT_EQ(clocks.SkewMs(StoreId(2), kNow), 1500);
}

TEST(WallClocks, DelayedHeartbeatIsIgnored) {
  WallClocks clocks;
  clocks.Record(StoreId(1), kWall, kNow);
  clocks.Record(StoreId(2), kWall, kNow);
  const Instant later = kNow + Seconds(5);
  clocks.Record(StoreId(1), kWall + 5000, later);
  clocks.Record(StoreId(2), kWall + 1000, later);  // It was delayed by four seconds.
  EXPECT_FALSE(clocks.SkewMs(StoreId(2), later));
}

TEST(WallClocks, DisconnectedStoreIsIgnored) {
  WallClocks clocks;
  clocks.Record(StoreId(1), kWall + 9000, kNow);
  const Instant later = kNow + Seconds(60);
  EXPECT_FALSE(clocks.Read({StoreId(1)}, later).Majority());
  clocks.Record(StoreId(2), kWall + 60'000, later);
  EXPECT_FALSE(clocks.SkewMs(StoreId(1), later));
  EXPECT_FALSE(clocks.SkewMs(StoreId(2), later));
}

TEST(WallClocks, CorrectedClockSoonHasNoSkew) {
  WallClocks clocks;
  for (int second = 0; second < 10; ++second) {
    const Instant now = kNow + Seconds(second);
    const std::uint64_t wall = kWall + static_cast<std::uint64_t>(second) * 1000;
    for (const StoreId store : {StoreId(1), StoreId(2)}) clocks.Record(store, wall, now);
    clocks.Record(StoreId(3), second < 5 ? wall + 60'000 : wall, now);
  }
  EXPECT_FALSE(clocks.SkewMs(StoreId(3), kNow + Seconds(9)));
}

}  // namespace
}  // namespace rutile::placement
