#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "wal/recovery/recovery.h"
#include "wal/testing/rig.h"
#include "wal/wal.h"

namespace rutile::wal {
namespace {

using testing::Compact;
using ::testing::HasSubstr;
using testing::Id;
using testing::LogModel;
using testing::MakeAppend;
using testing::Rig;

// Fills segments with garbage by appending entries to region 9 and compacting them immediately.
class Churn {
 public:
  Churn(Rig& rig, LogModel& model) : rig_(rig), model_(model) {}
  void Segments(int count) {
    for (int i = 0; i < count * 8; ++i) {
      RegionWrite write = MakeAppend(9, last_, 1, 1, 2000);
      last_ = write.slice.last();
      write.compact = last_;
      rig_.Append(write);
      model_.Apply(write);
    }
  }

 private:
  Rig& rig_;
  LogModel& model_;
  LogId last_ = {};
};

class PurgeTest : public ::testing::Test {
 protected:
  PurgeTest() { EXPECT_TRUE(rig.Open().ok()); }
  void Append(const RegionWrite& write) {
    rig.Append(write);
    model.Apply(write);
  }
  void Purge() {
    for (int i = 0; i < 20; ++i) {
      const Status status = rig.opened.wal->Purge();
      ASSERT_TRUE(status.ok()) << status.ToString();
    }
  }
  Rig rig;
  LogModel model;
  Churn churn{rig, model};
};

TEST_F(PurgeTest, TheLogOutlivesTheDeletionOfAllItsFiles) {
  Append(MakeAppend(1, {}, 1, 3));
  // The first round has no spare. The second one has a spare, and so discards its segments.
  for (int round = 0; round < 2; ++round) {
    churn.Segments(6);
    if (round == 1) {
      ASSERT_TRUE(rig.opened.wal->Prefill().ok());
    }
    for (const auto& [path, contents] : rig.Files()) ASSERT_TRUE(rig.files.Remove(path).ok());
    ASSERT_NO_FATAL_FAILURE(Purge());
  }
  churn.Segments(6);
  Purge();
  ASSERT_TRUE(rig.CutPower(sim::Loss::kAll).ok());
  EXPECT_EQ(rig.opened.regions.at(RegionId(1)).last, Id(3, 1));
}

TEST_F(PurgeTest, AnIdleLogIsPurgedPastSeveralNearlyEmptySegments) {
  for (std::uint64_t region = 1; region <= 3; ++region) {
    Append(MakeAppend(region, {}, 1, 1));
    churn.Segments(4);
  }
  do {
    ASSERT_TRUE(rig.opened.wal->Purge().ok());
  } while (rig.opened.wal->NeedsPurge());
  EXPECT_LE(rig.opened.wal->stats().segments, 3u);
}

TEST_F(PurgeTest, UnreferencedSegmentsAreRecycled) {
  churn.Segments(6);
  EXPECT_GE(rig.opened.wal->stats().segments, 6u);
  Purge();
  EXPECT_LE(rig.opened.wal->stats().segments, 2u);
  EXPECT_EQ(rig.opened.wal->stats().spare_segments, 1u);
  const std::uint64_t files = rig.Files().size();
  const std::uint64_t segments = rig.opened.wal->stats().segments;
  for (std::uint64_t i = 0; rig.opened.wal->stats().segments == segments; ++i) {
    Append(MakeAppend(8, i == 0 ? Id(0, 0) : Id(i, 1), 1, 1, 2000));
  }
  EXPECT_EQ(rig.opened.wal->stats().spare_segments, 0u);
  EXPECT_EQ(rig.Files().size(), files);
  EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
}

TEST_F(PurgeTest, AnIdleRegionPinsNothing) {
  RegionWrite idle = MakeAppend(1, Id(0, 0), 1, 5);
  idle.state = "vote";
  Append(idle);
  Append({.region = RegionId(2), .peer = PeerId(1), .state = "only a state"});
  Append({.region = RegionId(3), .peer = PeerId(1), .slice = {.prev = Id(50, 5)}});
  for (int i = 0; i < 5; ++i) {
    churn.Segments(4);
    Purge();
    EXPECT_LE(rig.opened.wal->stats().segments, 4u);
  }
  EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
}

TEST_F(PurgeTest, ALogSpanningSeveralSegmentsSurvivesRewrites) {
  LogId last;
  for (int round = 0; round < 12; ++round) {
    RegionWrite write = MakeAppend(1, last, 1 + static_cast<std::uint64_t>(round), 4, 40);
    // Every third round overwrites the last entry.
    if (round % 3 == 2) {
      write = MakeAppend(1, Id(last.index.value() - 1, last.term.value()),
                         1 + static_cast<std::uint64_t>(round), 2, 40);
    }
    last = write.slice.last();
    Append(write);
    churn.Segments(1);
    Purge();
    ASSERT_EQ(rig.ReopenAndDump(), model.Dump()) << round;
    if (round == 6)
      Append(Compact(
          1, Id(10, model.regions().at(RegionId(1)).entries.at(Index(10)).id.term.value())));
  }
  EXPECT_LE(rig.opened.wal->stats().segments, 4u);
}

TEST_F(PurgeTest, ACleanedRegionStaysCleaned) {
  Append(MakeAppend(1, Id(0, 0), 1, 3));
  churn.Segments(1);
  Append({.region = RegionId(1), .peer = PeerId(1), .clean = true});
  for (int i = 0; i < 4; ++i) {
    churn.Segments(1);
    Purge();
    ASSERT_EQ(rig.ReopenAndDump(), model.Dump());
  }
}

TEST_F(PurgeTest, ALargeOldLogIsReportedAsPinningAndPurgedAfterCompaction) {
  LogId last;
  for (int i = 0; i < 60; ++i) {
    const RegionWrite write = MakeAppend(1, last, 1, 1, 2000);
    last = write.slice.last();
    Append(write);
  }
  Purge();
  const std::map<RegionId, Index> pinning = rig.opened.wal->PinningRegions();
  ASSERT_EQ(pinning.size(), 1u);
  const Index upto = pinning.at(RegionId(1));
  EXPECT_GT(upto, Index(10));
  EXPECT_LT(upto, Index(60));
  Append(Compact(1, Id(upto.value(), 1)));
  Purge();
  EXPECT_LE(rig.opened.wal->stats().segments, 5u);
  EXPECT_TRUE(rig.opened.wal->PinningRegions().empty());
  EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
}

TEST_F(PurgeTest, AMostlyLiveSegmentIsRewrittenIfItBlocksDeadOnes) {
  // Most of the first segment stays live, so rewriting it is not cheap. But it blocks the purge of
  // the dead segments after it.
  LogId last;
  for (int i = 0; i < 6; ++i) {
    const RegionWrite write = MakeAppend(1, last, 1, 1, 1500);
    last = write.slice.last();
    Append(write);
  }
  churn.Segments(10);
  Purge();
  EXPECT_LE(rig.opened.wal->stats().segments, 6u);
  EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
}

TEST_F(PurgeTest, ALargeRewriteIsSpreadOverSeveralCalls) {
  rig.options.segment_bytes = std::uint64_t{16} << 20;
  ASSERT_TRUE(rig.Open().ok());
  LogId last;
  for (int i = 0; i < 12; ++i) {
    const RegionWrite write = MakeAppend(1, last, 1, 1, std::size_t{1} << 20);
    last = write.slice.last();
    Append(write);
  }
  // Add mostly dead segments after the one that is mostly live.
  LogId dead;
  for (int i = 0; i < 24; ++i) {
    RegionWrite write = MakeAppend(9, dead, 1, 1, std::size_t{3} << 20);
    dead = write.slice.last();
    write.compact = dead;
    Append(write);
  }
  const std::uint64_t segments = rig.opened.wal->stats().segments;
  ASSERT_GT(segments, 4u);
  int calls = 0;
  do {
    ASSERT_TRUE(rig.opened.wal->Purge().ok());
    ++calls;
  } while (rig.opened.wal->NeedsPurge());
  EXPECT_GE(calls, 12);  // Each call rewrites at most one of these entries.
  EXPECT_LT(rig.opened.wal->stats().segments, segments);
  EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
}

TEST_F(PurgeTest, EntriesStayReadableAfterTheirSegmentIsPurged) {
  Append(MakeAppend(1, Id(0, 0), 1, 3));
  churn.Segments(6);
  Purge();
  churn.Segments(2);
  EXPECT_EQ(rig.opened.wal->Read(RegionId(1), Index(0), Index(3), 1000).value().entries.size(), 3u);
}

TEST_F(PurgeTest, AnIdleLogGetsItsWatermarkOnce) {
  Append(MakeAppend(1, Id(0, 0), 1, 3));
  const std::uint64_t batches = rig.opened.wal->stats().batches;
  Purge();
  EXPECT_EQ(rig.opened.wal->stats().batches, batches + 1);
}

TEST_F(PurgeTest, AFullDiskIsDetectedEarlyAndCompactionFreesSpace) {
  LogId last;
  churn.Segments(2);
  Append(MakeAppend(1, last, 1, 1));
  rig.files.SetCapacity(rig.files.used_bytes());
  // Appends are rejected early, while there is still space for the compactions that free more.
  Status status;
  last = Id(1, 1);
  for (int i = 0; i < 100 && status.ok(); ++i) {
    RegionWrite write = MakeAppend(1, last, 1, 1, 1000);
    status = rig.Write({write});
    if (!status.ok()) break;
    ASSERT_TRUE(rig.opened.wal->Sync().ok());
    model.Apply(write);
    last = write.slice.last();
  }
  EXPECT_EQ(status.code(), Code::kResourceExhausted);
  EXPECT_THAT(status.ToString(), HasSubstr("no space"));
  EXPECT_EQ(rig.opened.wal->Prefill().code(), Code::kResourceExhausted);
  // Compactions are still accepted, and the space that they free is reused.
  Append(Compact(1, last));
  Purge();
  Append(MakeAppend(1, last, 1, 1, 1000));
  EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
}

TEST_F(PurgeTest, RewrittenEntriesAreCompressedAgain) {
  rig.options.compress_from_bytes = 1000;
  ASSERT_TRUE(rig.Open().ok());
  Append(MakeAppend(1, Id(0, 0), 1, 40, 400));
  rig.options.compress_from_bytes = 0;  // Let the churn fill segments.
  ASSERT_TRUE(rig.Open().ok());
  churn.Segments(2);
  rig.options.compress_from_bytes = 1000;
  ASSERT_TRUE(rig.Open().ok());
  const std::uint64_t written = rig.opened.wal->stats().written_bytes;
  const std::string oldest = rig.Segments().front();
  Purge();
  EXPECT_THAT(rig.Segments(), ::testing::Not(::testing::Contains(oldest)));
  EXPECT_LT(rig.opened.wal->stats().written_bytes - written, 3 * 4096u);
  EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
}

// Entries that were written one by one are rewritten as a few long extents, with a bounded number
// per call. This keeps the index small and does not block the log executor for long.
TEST(Purge, ManySmallEntriesBecomeFewExtents) {
  Rig rig;
  LogModel model;
  rig.options.segment_bytes = std::uint64_t{4} << 20;
  ASSERT_TRUE(rig.Open().ok());
  LogId last;
  const auto append = [&](std::uint64_t term) {
    const RegionWrite write = MakeAppend(1, last, term, 1);
    last = write.slice.last();
    ASSERT_TRUE(rig.Write({write}).ok());
    model.Apply(write);
  };
  for (int i = 0; i < 5000; ++i) append(i < 4900 ? 1 : 2);
  const std::string oldest = rig.Segments().front();
  for (int start = 0; start < 2; ++start) {  // Each restart begins a new segment.
    ASSERT_TRUE(rig.Open().ok());
    append(3);
  }
  int calls = 0;
  do {
    ASSERT_TRUE(rig.opened.wal->Purge().ok());
    ++calls;
  } while (rig.opened.wal->NeedsPurge());
  EXPECT_GE(calls, 5);
  EXPECT_THAT(rig.Segments(), ::testing::Not(::testing::Contains(oldest)));
  std::size_t copies = 0;
  const LogVisitor count{.on_finding = StopAtDamage,
                         .on_batch = [&](const Segment&, const ScannedBatch& batch) {
                           for (const Item& item : batch.items) copies += item.moved ? 1 : 0;
                           return Status();
                         }};
  const Recovered read = ReadLog(rig.files, rig.options.directory, count).value();
  EXPECT_LE(copies, 10u);
  EXPECT_LE(read.index.Find(RegionId(1))->extents.size(), 15u);
  EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
}

}  // namespace
}  // namespace rutile::wal
