#include "wal/excess.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "wal/testing/rig.h"

namespace rutile::wal {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Key;
using ::testing::Pair;

class Excess : public ::testing::Test {
 protected:
  Excess() { rig_.options.max_segments = 100; }

  // Appends each entry in a write of its own.
  void Append(std::uint64_t region, int entries, std::size_t bytes) {
    if (rig_.opened.wal == nullptr) {
      ASSERT_TRUE(rig_.Open().ok());
    }
    for (LogId& last = last_[region]; entries > 0; --entries) {
      const RegionWrite write = testing::MakeAppend(region, last, 1, 1, bytes);
      last = write.slice.last();
      rig_.Append(write);
    }
  }
  void Compact(const std::map<RegionId, Index>& excess) {
    for (const auto& [region, index] : excess) {
      rig_.Append(testing::Compact(region.value(), testing::Id(index.value(), 1)));
    }
  }
  Wal& wal() const { return *rig_.opened.wal; }

  testing::Rig rig_;
  std::map<std::uint64_t, LogId> last_;
};

TEST_F(Excess, OnlyARegionAboveItsLimitGivesUpItsOldestEntries) {
  rig_.options.max_region_bytes = 20'000;
  Append(1, 15, 1000);
  Append(2, 15, 1000);
  EXPECT_THAT(wal().OversizedRegions(), IsEmpty());
  Append(2, 15, 1000);
  const std::map<RegionId, Index> excess = wal().OversizedRegions();
  ASSERT_THAT(excess, ElementsAre(Key(RegionId(2))));
  EXPECT_LT(excess.begin()->second, Index(16));
  Compact(excess);
  EXPECT_THAT(wal().OversizedRegions(), IsEmpty());
}

TEST_F(Excess, ALargeIndexHalvesOnlyTheLongestLog) {
  rig_.options.max_index_bytes = 100 * kIndexBytesPerExtent;
  Append(1, 20, 10);
  Append(2, 80, 10);
  EXPECT_THAT(wal().PinningRegions(), IsEmpty());
  Append(2, 10, 10);
  EXPECT_GT(wal().stats().index_bytes, rig_.options.max_index_bytes);
  EXPECT_THAT(wal().PinningRegions(), ElementsAre(Pair(RegionId(2), Index(45))));
  Compact(wal().PinningRegions());
  EXPECT_LT(wal().stats().index_bytes, rig_.options.max_index_bytes);
}

// Each region has too little in the old segments to matter, but together they have too much.
TEST_F(Excess, ManySmallLogsStayWithinTheLimitOnSegments) {
  rig_.options.max_segments = 4;
  for (int round = 0; round < 20; ++round) {
    for (std::uint64_t region = 1; region <= 50; ++region) Append(region, 1, 200);
    Compact(wal().PinningRegions());
    while (wal().NeedsPurge()) ASSERT_TRUE(wal().Purge().ok());
    EXPECT_LE(wal().stats().segment_bytes, 5 * rig_.options.segment_bytes) << round;
  }
}

}  // namespace
}  // namespace rutile::wal
