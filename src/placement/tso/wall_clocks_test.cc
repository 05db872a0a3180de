#include "placement/tso/wall_clocks.h"

#include <gtest/gtest.h>

namespace rutile::placement {
namespace {

constexpr std::uint64_t kWall = 1'700'000'000'000;
constexpr Instant kNow = Instant(Seconds(100));

TEST(WallClocks, TheOneThatDiffersIsNamed) {
  WallClocks clocks;
  clocks.Hear(StoreId(1), kWall, kNow);
  clocks.Hear(StoreId(2), kWall + 300, kNow);
  clocks.Hear(StoreId(3), kWall + 7000, kNow);
  EXPECT_FALSE(clocks.OffBy(StoreId(1), kNow));
  EXPECT_FALSE(clocks.OffBy(StoreId(2), kNow));
  EXPECT_EQ(clocks.OffBy(StoreId(3), kNow), 7000);
  EXPECT_EQ(clocks.Common(kNow), kWall + 300);
}

TEST(WallClocks, OfTwoNobodyKnowsWhichIsRight) {
  WallClocks clocks;
  clocks.Hear(StoreId(1), kWall, kNow);
  EXPECT_FALSE(clocks.OffBy(StoreId(1), kNow)) << "alone";
  clocks.Hear(StoreId(2), kWall + 1500, kNow);
  EXPECT_EQ(clocks.OffBy(StoreId(1), kNow), -1500);
  EXPECT_EQ(clocks.OffBy(StoreId(2), kNow), 1500);
}

TEST(WallClocks, AMessageThatTookLongDoesNotCount) {
  WallClocks clocks;
  clocks.Hear(StoreId(1), kWall, kNow);
  clocks.Hear(StoreId(2), kWall, kNow);
  const Instant later = kNow + Seconds(5);
  clocks.Hear(StoreId(1), kWall + 5000, later);
  clocks.Hear(StoreId(2), kWall + 1000, later);  // Four seconds on its way.
  EXPECT_FALSE(clocks.OffBy(StoreId(2), later));
}

TEST(WallClocks, WhoIsSilentIsLeftOut) {
  WallClocks clocks;
  clocks.Hear(StoreId(1), kWall + 9000, kNow);
  const Instant later = kNow + Seconds(60);
  EXPECT_FALSE(clocks.Common(later));
  clocks.Hear(StoreId(2), kWall + 60'000, later);
  EXPECT_FALSE(clocks.OffBy(StoreId(1), later));
  EXPECT_FALSE(clocks.OffBy(StoreId(2), later));
}

TEST(WallClocks, AClockThatWasPutRightIsFineSoon) {
  WallClocks clocks;
  for (int second = 0; second < 10; ++second) {
    const Instant now = kNow + Seconds(second);
    const std::uint64_t wall = kWall + static_cast<std::uint64_t>(second) * 1000;
    for (const StoreId store : {StoreId(1), StoreId(2)}) clocks.Hear(store, wall, now);
    clocks.Hear(StoreId(3), second < 5 ? wall + 60'000 : wall, now);
  }
  EXPECT_FALSE(clocks.OffBy(StoreId(3), kNow + Seconds(9)));
}

}  // namespace
}  // namespace rutile::placement
