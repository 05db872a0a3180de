#include "store/disk/disk_guard.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::store {
namespace {

using ::testing::HasSubstr;

Result<std::uint64_t> Free(std::uint64_t bytes) { return bytes; }

TEST(DiskGuard, RejectsBelowTheReserveAndUntilAQuarterMoreIsFree) {
  DiskGuard guard(1000);
  EXPECT_FALSE(guard.rejects_growth());
  EXPECT_FALSE(guard.Observe(Free(1000), {}));
  EXPECT_FALSE(guard.rejects_growth());
  EXPECT_TRUE(guard.Observe(Free(999), {}));
  EXPECT_TRUE(guard.rejects_growth());
  EXPECT_EQ(guard.free_bytes(), 999u);
  EXPECT_THAT(guard.reason(), HasSubstr("999 bytes are free"));
  EXPECT_FALSE(guard.Observe(Free(1249), {}));
  EXPECT_TRUE(guard.rejects_growth());
  EXPECT_TRUE(guard.Observe(Free(1250), {}));
  EXPECT_FALSE(guard.rejects_growth());
  EXPECT_EQ(guard.reason(), "");
}

TEST(DiskGuard, IsFullBelowHalfOfTheReserveAndUntilAQuarterMoreIsFree) {
  using Level = DiskGuard::Level;
  DiskGuard guard(1000);
  EXPECT_TRUE(guard.Observe(Free(500), {}));
  EXPECT_EQ(guard.level(), Level::kAlmostFull);
  EXPECT_TRUE(guard.Observe(Free(499), {}));
  EXPECT_EQ(guard.level(), Level::kFull);
  EXPECT_THAT(guard.reason(), HasSubstr("499 bytes are free, 500 are reserved for"));
  EXPECT_FALSE(guard.Observe(Free(624), {}));
  EXPECT_TRUE(guard.Observe(Free(625), {}));
  EXPECT_EQ(guard.level(), Level::kAlmostFull) << "writes that add data need more free space";
  EXPECT_FALSE(guard.Observe(Free(1249), {}));
  EXPECT_TRUE(guard.Observe(Free(1250), {}));
  EXPECT_EQ(guard.level(), Level::kNormal);
}

// However large the reserve is, writes that finish transactions may use all of it except the capped
// hard reserve.
TEST(DiskGuard, TheHardReserveIsCapped) {
  DiskGuard guard(std::uint64_t{1} << 50);
  guard.Observe(Free(DiskGuard::kMaxHardReserveBytes), {});
  EXPECT_EQ(guard.level(), DiskGuard::Level::kAlmostFull);
  guard.Observe(Free(DiskGuard::kMaxHardReserveBytes - 1), {});
  EXPECT_EQ(guard.level(), DiskGuard::Level::kFull);
}

TEST(DiskGuard, RejectsWhileTheLogCannotAllocateSpace) {
  DiskGuard guard(0);
  EXPECT_FALSE(guard.Observe(Free(0), {}));
  EXPECT_TRUE(guard.Observe(Free(5), Status(Code::kResourceExhausted, "no space for a segment")));
  EXPECT_THAT(guard.reason(), HasSubstr("no space for a segment"));
  EXPECT_TRUE(guard.Observe(Free(5), {}));
  EXPECT_FALSE(guard.rejects_growth());
}

TEST(DiskGuard, ChecksWhetherALargeWriteWouldUseTheReserve) {
  DiskGuard guard(1000);
  EXPECT_TRUE(guard.HasSpaceFor(1 << 20)) << "the free space has not been measured yet";
  guard.Observe(Free(5000), {});
  EXPECT_TRUE(guard.HasSpaceFor(4000));
  EXPECT_FALSE(guard.HasSpaceFor(4001));
  guard.RecordWrite(100);
  EXPECT_FALSE(guard.HasSpaceFor(4000));
  guard.Observe(Status(Code::kIoError, "statvfs"), {});
  EXPECT_TRUE(guard.HasSpaceFor(4001));
  DiskGuard without(0);
  without.Observe(Free(10), {});
  EXPECT_TRUE(without.HasSpaceFor(11));
}

// A fast disk can use up the reserve within the one second between periodic measurements.
TEST(DiskGuard, RequestsAMeasurementWhenAnEighthOfTheReserveIsWritten) {
  DiskGuard guard(1000);
  EXPECT_FALSE(guard.RecordWrite(124));
  EXPECT_TRUE(guard.RecordWrite(1));
  EXPECT_FALSE(guard.RecordWrite(500)) << "a measurement was already requested";
  guard.Observe(Free(5000), {});
  EXPECT_TRUE(guard.RecordWrite(125));
  EXPECT_FALSE(DiskGuard(0).RecordWrite(1 << 20));
}

TEST(DiskGuard, UnknownFreeSpaceDoesNotCountAsFull) {
  DiskGuard guard(1000);
  EXPECT_TRUE(guard.Observe(Free(10), {}));
  EXPECT_TRUE(guard.Observe(Status(Code::kIoError, "statvfs"), {}));
  EXPECT_FALSE(guard.rejects_growth());
}

TEST(DiskGuard, TheReasonNamesEverythingThatWritesWaitFor) {
  DiskGuard guard(1000);
  guard.Observe(std::uint64_t{900}, Status());
  guard.Observe(std::uint64_t{1100}, Status(Code::kResourceExhausted, "no segment"));
  EXPECT_TRUE(guard.reason().ends_with("until 1250 are free; Raft log: no segment"))
      << guard.reason();
}

}  // namespace
}  // namespace rutile::store
