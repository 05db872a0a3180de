#include <gtest/gtest.h>

#include "wal/testing/rig.h"

namespace rutile::wal {
namespace {

class ZeroFilling : public ::testing::Test {
 protected:
  static constexpr std::uint64_t kSegmentBytes = std::uint64_t{1} << 20;
  static constexpr std::size_t kLargeBytes = std::size_t{200} << 10;

  // Ends in a segment that was not filled, and that holds two entries.
  void SetUp() override {
    rig_.options.segment_bytes = kSegmentBytes;
    ASSERT_TRUE(rig_.Open().ok());
    while (rig_.opened.wal->stats().segments < 3) Append(1, kLargeBytes);
    Append(1, kLargeBytes);
  }

  // Appends entries as LogWriter does, and returns the bytes that prefilling has written.
  std::uint64_t Append(int count, std::size_t bytes) {
    Wal& wal = *rig_.opened.wal;
    std::uint64_t filled = 0;
    for (int i = 0; i < count; ++i) {
      const RegionWrite write = testing::MakeAppend(1, last_, 1, 1, bytes);
      rig_.Append(write);
      last_ = write.slice.last();
      const std::uint64_t before = wal.stats().written_bytes;
      EXPECT_TRUE(wal.Prefill().ok());
      filled += wal.stats().written_bytes - before;
    }
    return filled;
  }

  void ExpectAllToSurviveAPowerFailure() {
    ASSERT_TRUE(rig_.CutPower(sim::Loss::kAll).ok());
    const auto read = rig_.opened.wal->Read(RegionId(1), Index(0), last_.index, 64 * kSegmentBytes);
    ASSERT_TRUE(read.ok()) << read.status().ToString();
    EXPECT_EQ(read.value().last(), last_);
  }

  testing::Rig rig_;
  LogId last_ = {};
};

TEST_F(ZeroFilling, IsSkippedForAStreamOfLargeEntries) {
  const std::uint64_t before = rig_.opened.wal->stats().written_bytes;
  EXPECT_EQ(Append(12, kLargeBytes), 0u);
  EXPECT_LT(rig_.opened.wal->stats().written_bytes - before, 13 * kLargeBytes);
  ExpectAllToSurviveAPowerFailure();
}

TEST_F(ZeroFilling, ResumesInTheActiveSegmentForSmallEntries) {
  EXPECT_GT(Append(50, 10), kSegmentBytes + kSegmentBytes / 2) << "this segment and the next";
  EXPECT_EQ(Append(50, 10), 0u);
  ExpectAllToSurviveAPowerFailure();
}

}  // namespace
}  // namespace rutile::wal
