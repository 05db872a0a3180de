#include "store/disk/disk_guard.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::store {
namespace {

using ::testing::HasSubstr;

Result<std::uint64_t> Free(std::uint64_t bytes) { return bytes; }

TEST(DiskGuard, RefusesBelowTheReserveAndUntilAQuarterMoreIsFree) {
  DiskGuard guard(1000);
  EXPECT_FALSE(guard.refuses_growth());
  EXPECT_FALSE(guard.Observe(Free(1000), {}));
  EXPECT_FALSE(guard.refuses_growth());
  EXPECT_TRUE(guard.Observe(Free(999), {}));
  EXPECT_TRUE(guard.refuses_growth());
  EXPECT_EQ(guard.free_bytes(), 999u);
  EXPECT_THAT(guard.reason(), HasSubstr("999 bytes are free"));
  EXPECT_FALSE(guard.Observe(Free(1249), {}));
  EXPECT_TRUE(guard.refuses_growth());
  EXPECT_TRUE(guard.Observe(Free(1250), {}));
  EXPECT_FALSE(guard.refuses_growth());
  EXPECT_EQ(guard.reason(), "");
}

TEST(DiskGuard, IsFullBelowHalfOfTheReserveAndUntilAQuarterMoreIsFree) {
  using Level = DiskGuard::Level;
  DiskGuard guard(1000);
  EXPECT_TRUE(guard.Observe(Free(500), {}));
  EXPECT_EQ(guard.level(), Level::kAlmostFull);
  EXPECT_TRUE(guard.Observe(Free(499), {}));
  EXPECT_EQ(guard.level(), Level::kFull);
  EXPECT_THAT(guard.reason(), HasSubstr("499 bytes are free, 500 are kept for"));
  EXPECT_FALSE(guard.Observe(Free(624), {}));
  EXPECT_TRUE(guard.Observe(Free(625), {}));
  EXPECT_EQ(guard.level(), Level::kAlmostFull) << "growth has to wait for more";
  EXPECT_FALSE(guard.Observe(Free(1249), {}));
  EXPECT_TRUE(guard.Observe(Free(1250), {}));
  EXPECT_EQ(guard.level(), Level::kRoom);
}

// However much is kept in reserve, what ends transactions needs no more than this.
TEST(DiskGuard, TheSecondThresholdHasABound) {
  DiskGuard guard(std::uint64_t{1} << 50);
  guard.Observe(Free(DiskGuard::kMaxLastReserveBytes), {});
  EXPECT_EQ(guard.level(), DiskGuard::Level::kAlmostFull);
  guard.Observe(Free(DiskGuard::kMaxLastReserveBytes - 1), {});
  EXPECT_EQ(guard.level(), DiskGuard::Level::kFull);
}

TEST(DiskGuard, RefusesWhileTheLogFindsNoSpace) {
  DiskGuard guard(0);
  EXPECT_FALSE(guard.Observe(Free(0), {}));
  EXPECT_TRUE(guard.Observe(Free(5), Status(Code::kResourceExhausted, "no space for a segment")));
  EXPECT_THAT(guard.reason(), HasSubstr("no space for a segment"));
  EXPECT_TRUE(guard.Observe(Free(5), {}));
  EXPECT_FALSE(guard.refuses_growth());
}

TEST(DiskGuard, KnowsWhetherSomethingLargeWouldTouchTheReserve) {
  DiskGuard guard(1000);
  EXPECT_TRUE(guard.HasRoomFor(1 << 20)) << "nobody has looked yet";
  guard.Observe(Free(5000), {});
  EXPECT_TRUE(guard.HasRoomFor(4000));
  EXPECT_FALSE(guard.HasRoomFor(4001));
  guard.Spend(100);
  EXPECT_FALSE(guard.HasRoomFor(4000));
  guard.Observe(Status(Code::kIoError, "statvfs"), {});
  EXPECT_TRUE(guard.HasRoomFor(4001));
  DiskGuard without(0);
  without.Observe(Free(10), {});
  EXPECT_TRUE(without.HasRoomFor(11));
}

// A second is long for a fast disk.
TEST(DiskGuard, WantsToLookAgainWhenAnEighthOfTheReserveIsWritten) {
  DiskGuard guard(1000);
  EXPECT_FALSE(guard.Spend(124));
  EXPECT_TRUE(guard.Spend(1));
  EXPECT_FALSE(guard.Spend(500)) << "it has been asked for";
  guard.Observe(Free(5000), {});
  EXPECT_TRUE(guard.Spend(125));
  EXPECT_FALSE(DiskGuard(0).Spend(1 << 20));
}

TEST(DiskGuard, AFileSystemThatDoesNotSayIsNotFull) {
  DiskGuard guard(1000);
  EXPECT_TRUE(guard.Observe(Free(10), {}));
  EXPECT_TRUE(guard.Observe(Status(Code::kIoError, "statvfs"), {}));
  EXPECT_FALSE(guard.refuses_growth());
}

}  // namespace
}  // namespace rutile::store
