#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <utility>

#include "wal/format/format.h"
#include "wal/region_copy.h"
#include "wal/testing/rig.h"
#include "wal/wal.h"

// Tests batches whose header and items are valid but that have a corrupt payload block. The lost
// entries are known, and later writes determine whether the loss still matters.
namespace rutile::wal {
namespace {

using ::testing::HasSubstr;
using testing::Id;
using testing::MakeAppend;
using testing::Rig;

// An offset that is certain to be in the payload of a batch with one region and no state.
constexpr std::uint64_t kInPayload = 400;

// Provides a log of region 1 with three batches of two entries each.
class LostEntriesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(rig_.Open().ok());
    LogId last;
    for (int i = 0; i < 3; ++i) {
      const RegionWrite write = MakeAppend(1, last, 1, 2, 700);
      last = write.slice.last();
      rig_.Append(write);
    }
  }

  // Reopens the log, which seals the segment that holds all earlier writes.
  void Seal() { ASSERT_TRUE(rig_.Open().ok()); }
  void Damage(std::uint64_t batch) {
    const std::uint64_t bytes = 1480;  // One batch takes between 1480 and 1520 bytes.
    rig_.files.FlipBit(segment_, (kFirstBatchOffset + batch * bytes + kInPayload) * 8);
  }
  const std::optional<LostEntries>& GetLostEntries() {
    return rig_.opened.regions.at(RegionId(1)).lost;
  }
  RegionWrite Write(LogId prev) {
    return {.region = RegionId(1), .peer = PeerId(1), .slice = {.prev = prev}};
  }

  Rig rig_;
  const std::string segment_ = "wal/0000000000000001.log";
};

TEST_F(LostEntriesTest, AreReportedInASealedSegment) {
  Seal();
  Damage(1);
  ASSERT_TRUE(rig_.Open().ok());
  const RegionLog& log = rig_.opened.regions.at(RegionId(1));
  EXPECT_EQ(log.base, LogId());
  EXPECT_EQ(log.last, Id(6, 1));
  ASSERT_TRUE(log.lost);
  EXPECT_EQ(log.lost->first, Id(3, 1));
  EXPECT_EQ(log.lost->last, Id(4, 1));
  EXPECT_EQ(log.lost->path, segment_);
  EXPECT_GT(log.lost->offset, kFirstBatchOffset + 1400);
}

TEST_F(LostEntriesTest, AreReportedInTheNewestSegmentUpToItsWatermark) {
  Damage(1);
  ASSERT_TRUE(rig_.Open().ok());
  ASSERT_TRUE(GetLostEntries());
  EXPECT_EQ(GetLostEntries()->first, Id(3, 1));
  EXPECT_EQ(rig_.opened.regions.at(RegionId(1)).last, Id(6, 1));
  EXPECT_EQ(rig_.opened.dropped_tail_bytes, 0u);
}

TEST_F(LostEntriesTest, ABadPayloadAfterTheLastWatermarkIsATornTail) {
  Damage(2);
  ASSERT_TRUE(rig_.Open().ok());
  EXPECT_FALSE(GetLostEntries());
  EXPECT_EQ(rig_.opened.regions.at(RegionId(1)).last, Id(4, 1));
  EXPECT_GT(rig_.opened.dropped_tail_bytes, 0u);
}

TEST_F(LostEntriesTest, SpanFromTheFirstToTheLastLostEntry) {
  Seal();
  Damage(0);
  Damage(2);
  ASSERT_TRUE(rig_.Open().ok());
  ASSERT_TRUE(GetLostEntries());
  EXPECT_EQ(GetLostEntries()->first, Id(1, 1));
  EXPECT_EQ(GetLostEntries()->last, Id(6, 1));
}

// Other regions in the same batch lose nothing.
TEST_F(LostEntriesTest, AreLimitedToTheCorruptBlock) {
  Rig rig;
  ASSERT_TRUE(rig.Open().ok());
  ASSERT_TRUE(
      rig.Write({MakeAppend(1, Id(0, 0), 1, 2, 700), MakeAppend(2, Id(0, 0), 1, 2, 700)}).ok());
  ASSERT_TRUE(rig.opened.wal->Sync().ok());
  ASSERT_TRUE(rig.Open().ok());
  rig.files.FlipBit(segment_, (kFirstBatchOffset + 2000) * 8);
  ASSERT_TRUE(rig.Open().ok());
  EXPECT_FALSE(rig.opened.regions.at(RegionId(1)).lost);
  ASSERT_TRUE(rig.opened.regions.at(RegionId(2)).lost);
  EXPECT_EQ(rig.opened.regions.at(RegionId(2)).lost->first, Id(1, 1));
  EXPECT_TRUE(rig.opened.wal->Read(RegionId(1), Index(0), Index(2), 10000).ok());
}

TEST_F(LostEntriesTest, AreNotReportedIfAlreadyTruncated) {
  rig_.Append(MakeAppend(1, Id(2, 1), 2, 2, 700));
  Seal();
  Damage(1);
  ASSERT_TRUE(rig_.Open().ok());
  EXPECT_FALSE(GetLostEntries());
  EXPECT_EQ(rig_.opened.regions.at(RegionId(1)).last, Id(4, 2));
  EXPECT_TRUE(rig_.opened.wal->Read(RegionId(1), Index(0), Index(4), 10000).ok());
}

TEST_F(LostEntriesTest, AreNotReportedIfAlreadyCompacted) {
  RegionWrite write = Write(Id(6, 1));
  write.compact = Id(4, 1);
  rig_.Append(write);
  Seal();
  Damage(1);
  ASSERT_TRUE(rig_.Open().ok());
  EXPECT_FALSE(GetLostEntries());
  EXPECT_EQ(rig_.opened.regions.at(RegionId(1)).base, Id(4, 1));
}

TEST_F(LostEntriesTest, ExcludeTheCompactedPartOfABlock) {
  RegionWrite write = Write(Id(6, 1));
  write.compact = Id(3, 1);
  rig_.Append(write);
  Seal();
  Damage(1);
  ASSERT_TRUE(rig_.Open().ok());
  ASSERT_TRUE(GetLostEntries());
  EXPECT_EQ(GetLostEntries()->first, Id(4, 1));
  EXPECT_EQ(GetLostEntries()->last, Id(4, 1));
}

TEST_F(LostEntriesTest, AreNeverReportedAgainAfterTruncation) {
  Seal();
  Damage(1);
  ASSERT_TRUE(rig_.Open().ok());
  ASSERT_TRUE(GetLostEntries());
  RegionWrite truncation = Write(Id(2, 1));
  truncation.truncate = true;
  truncation.state = "owes 6@1";
  rig_.Append(truncation);
  rig_.Append(MakeAppend(1, Id(2, 1), 1, 1, 10));
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(rig_.Open().ok());
    EXPECT_FALSE(GetLostEntries());
    EXPECT_EQ(rig_.opened.regions.at(RegionId(1)).last, Id(3, 1));
    EXPECT_EQ(rig_.opened.regions.at(RegionId(1)).state, "owes 6@1");
    EXPECT_TRUE(rig_.opened.wal->Read(RegionId(1), Index(0), Index(3), 10000).ok());
  }
}

TEST_F(LostEntriesTest, AreNeverRewrittenAndPinTheirSegment) {
  rig_.options.max_segments = 2;
  Seal();
  Damage(1);
  ASSERT_TRUE(rig_.Open().ok());
  // With this many segments, the first would normally be rewritten, but it must be kept.
  for (std::uint64_t i = 0; i < 40; ++i) {
    RegionWrite write = MakeAppend(2, Id(i, i == 0 ? 0 : 1), 1, 1, 3000);
    write.compact = write.slice.last();
    rig_.Append(write);
  }
  const Status collected = rig_.opened.wal->Purge();
  EXPECT_EQ(collected.code(), Code::kCorruption) << collected.ToString();
  EXPECT_THAT(collected.ToString(), HasSubstr(segment_));
  EXPECT_EQ(rig_.Segments().front(), segment_);
  ASSERT_TRUE(rig_.Open().ok());
  EXPECT_TRUE(GetLostEntries());
}

TEST_F(LostEntriesTest, PreventExportAndImport) {
  Seal();
  Damage(1);
  EXPECT_EQ(CopyRegion(rig_.files, "wal", RegionId(1)).status().code(), Code::kCorruption);
  const RegionCopy copy{.region = RegionId(2), .peer = PeerId(1)};
  EXPECT_EQ(ImportRegion(rig_.files, rig_.options, copy, true).code(), Code::kCorruption);
}

// After a purge has rewritten entries, damage to the new copy is reported at the copy's location.
TEST_F(LostEntriesTest, AreReportedAtTheRewrittenCopy) {
  rig_.options.max_segments = 2;
  for (std::uint64_t i = 0; i < 40; ++i) {
    RegionWrite write = MakeAppend(2, Id(i, i == 0 ? 0 : 1), 1, 1, 3000);
    write.compact = write.slice.last();
    rig_.Append(write);
  }
  const auto with_the_original = rig_.Files();
  for (int i = 0; i < 8; ++i) ASSERT_TRUE(rig_.opened.wal->Purge().ok());
  Seal();
  ASSERT_FALSE(rig_.Files().contains(segment_));
  const std::vector<std::string> segments = rig_.Segments();
  int lost = 0;
  for (const std::string& path : segments) {
    const std::string whole = rig_.Files().at(path);
    for (std::uint64_t at = kFirstBatchOffset; at < whole.size(); at += 500) {
      rig_.Kill();
      rig_.files.FlipBit(path, at * 8);
      if (rig_.Open().ok() && GetLostEntries()) {
        ++lost;
        EXPECT_EQ(GetLostEntries()->path, path);
      }
      rig_.Kill();
      ASSERT_TRUE(rig_.files.Open(path).value()->WriteAt(0, whole).ok());
    }
  }
  EXPECT_GE(lost, 3 * 1400 / 500);
}

}  // namespace
}  // namespace rutile::wal
