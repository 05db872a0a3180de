// Tests that the WAL resumes after a temporary shortage of disk space, file descriptors or memory,
// and that a permanent failure never looks like such a shortage.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "wal/testing/rig.h"
#include "wal/wal.h"

namespace rutile::wal {
namespace {

using ::testing::HasSubstr;
using testing::Id;
using ::testing::IsEmpty;
using testing::MakeAppend;
using testing::Rig;
using Operation = sim::SimFileSystem::Operation;

// A log with a writer, and a region that only grows.
struct GrowingLog {
  GrowingLog(bool has_quota, bool copies_on_write) {
    rig.options.max_segments = 100;
    rig.files.SetSpaceModel(has_quota, copies_on_write);
    const Status opened = rig.Open();
    RUTILE_CHECK(opened.ok(), opened.ToString());
    writer = std::make_unique<LogWriter>(
        *rig.opened.wal, executor, clock, LogWriter::Options{.max_batch_bytes = 2000},
        [this](const Status& status) { failures.push_back(status.ToString()); });
  }

  void Submit(std::uint64_t count) {
    for (; count > 0; --count, ++submitted) {
      writer->Submit(MakeAppend(1, Id(submitted, submitted == 0 ? 0 : 1), 1, 1, 1000),
                     [this] { ++done; });
    }
  }
  void RunFor(Duration time) { rig.world.RunFor(time); }
  void FillDisk() { rig.files.SetCapacity(rig.files.used_bytes()); }
  void FreeSpace() { rig.files.SetCapacity(std::uint64_t{1} << 30); }
  // Expects that all writes were acknowledged and survive a power failure.
  void ExpectAllIsDurable() {
    EXPECT_THAT(failures, IsEmpty());
    EXPECT_EQ(done, submitted);
    EXPECT_TRUE(writer->space().ok()) << writer->space().ToString();
    writer = nullptr;
    const Status opened = rig.CutPower(sim::Loss::kAll);
    ASSERT_TRUE(opened.ok()) << opened.ToString();
    EXPECT_EQ(rig.opened.regions.at(RegionId(1)).last, Id(submitted, 1));
  }

  Rig rig;
  std::vector<std::string> failures;
  std::uint64_t submitted = 0;
  std::uint64_t done = 0;

  sim::SimClock clock{rig.world};
  sim::SimExecutor executor{rig.world, clock, "log"};
  std::unique_ptr<LogWriter> writer;
};

TEST(ResourceShortage, WithoutDescriptorsTheLogWaitsAtSegmentRotation) {
  GrowingLog log(false, false);
  log.rig.files.ExhaustDescriptorsFor(Seconds(10));
  log.Submit(40);
  log.RunFor(Seconds(9));
  EXPECT_GT(log.done, 5u) << "the segment that is open can be filled";
  EXPECT_LT(log.done, 40u);
  EXPECT_THAT(log.writer->space().ToString(), HasSubstr("Too many open files"));
  log.RunFor(Seconds(3));
  log.ExpectAllIsDurable();
}

// In each case, the shortage ends after one second.
TEST(ResourceShortage, MayBeginAtAnyStep) {
  for (const bool lacks_space : {false, true}) {
    for (std::uint64_t at = 1, steps = 1; at <= steps; ++at) {
      GrowingLog log(at % 2 == 0, /*copies_on_write=*/lacks_space);
      steps = 0;
      log.rig.files.SetObserver([&](std::string_view) {
        if (++steps != at) return;
        if (!lacks_space) return log.rig.files.ExhaustDescriptorsFor(Seconds(1));
        log.FillDisk();
        log.rig.world.After(Seconds(1), [&log] { log.FreeSpace(); });
      });
      log.Submit(40);
      log.RunFor(Seconds(5));
      log.rig.files.SetObserver(nullptr);
      log.ExpectAllIsDurable();
      ASSERT_FALSE(::testing::Test::HasFailure()) << "step " << at << " of space " << lacks_space;
      ASSERT_GT(steps, 40u);
    }
  }
}

TEST(ResourceShortage, ADiskThatCopiesOnWriteMayBeFullInTheMiddleOfASegment) {
  GrowingLog log(false, true);
  log.Submit(3);
  log.RunFor(Seconds(1));
  EXPECT_EQ(log.done, 3u);
  log.FillDisk();
  log.Submit(60);
  log.RunFor(Seconds(10));
  EXPECT_GT(log.done, 3u) << "spare files are deleted to free space";
  EXPECT_LT(log.done, 63u);
  EXPECT_EQ(log.writer->space().code(), Code::kResourceExhausted);
  log.FreeSpace();
  log.RunFor(Seconds(1));
  log.ExpectAllIsDurable();
}

TEST(ResourceShortage, TheLogOpensOnAFullCopyOnWriteDisk) {
  GrowingLog log(false, true);
  log.Submit(3);
  log.RunFor(Seconds(1));
  log.writer = nullptr;
  log.rig.Kill();
  log.FillDisk();
  EXPECT_THAT(log.rig.ReopenAndDump(), HasSubstr("last 3@1"))
      << "deleting spare files frees enough space";
}

TEST(ResourceShortage, NothingIsWrittenWhileTheQuotaIsExceeded) {
  GrowingLog log(true, false);
  log.FillDisk();
  log.Submit(40);
  log.RunFor(Seconds(1));
  EXPECT_LT(log.done, 40u);
  EXPECT_THAT(log.writer->space().ToString(), HasSubstr("quota"));
  std::uint64_t writes = 0;
  log.rig.files.SetObserver([&](std::string_view change) {
    if (change.starts_with("write") || change.starts_with("sync ")) ++writes;
  });
  log.RunFor(Seconds(100));
  EXPECT_EQ(writes, 0u);
  log.rig.files.SetObserver(nullptr);
  log.FreeSpace();
  log.RunFor(Seconds(1));
  log.ExpectAllIsDurable();
}

TEST(ResourceShortage, ASyncThatFailsForLackOfSpaceIsFinal) {
  GrowingLog log(true, false);
  log.Submit(1);
  log.RunFor(Seconds(1));
  log.rig.files.FailNext(Operation::kSync);
  log.Submit(1);
  log.RunFor(Seconds(1));
  EXPECT_EQ(log.done, 1u);
  ASSERT_EQ(log.failures.size(), 1u);
  EXPECT_THAT(log.failures[0], HasSubstr("the node must stop"));
  EXPECT_THAT(log.failures[0], HasSubstr("Disk quota exceeded"));
  const Status after = log.rig.Write({MakeAppend(2, Id(0, 0), 1, 1)});
  EXPECT_FALSE(after.ok());
  EXPECT_FALSE(IsRetryableError(after)) << after.ToString();
}

// A process that dies between renaming a new segment and syncing the directory leaves an empty
// segment whose name would not survive a power failure.
TEST(ResourceShortage, ASegmentNameIsDurableBeforeItsBatchesEvenAfterARestart) {
  Rig rig;
  ASSERT_TRUE(rig.Open().ok());
  rig.files.SetObserver([&](std::string_view change) {
    if (change.starts_with("rename")) rig.files.FailNext(Operation::kSync);
  });
  LogId last;
  for (Status status; status.ok();) {
    const RegionWrite write = MakeAppend(1, last, 1, 1, 1000);
    status = rig.Write({write});
    if (status.ok()) status = rig.opened.wal->Sync();
    if (status.ok()) last = write.slice.last();
  }
  rig.files.SetObserver(nullptr);
  ASSERT_EQ(rig.Segments().size(), 2u);
  ASSERT_TRUE(rig.Open().ok());
  ASSERT_EQ(rig.opened.regions.at(RegionId(1)).last, last);
  rig.Append(MakeAppend(1, last, 1, 1));
  ASSERT_TRUE(rig.CutPower(sim::Loss::kAll).ok());
  EXPECT_EQ(rig.opened.regions.at(RegionId(1)).last, Id(last.index.value() + 1, 1));
}

TEST(ResourceShortage, TheLogOpensWithSlightlyLessSpaceThanASpareTakes) {
  Rig rig;
  rig.options.segment_bytes = std::uint64_t{8} << 20;
  rig.files.SetCapacity(rig.options.segment_bytes - (std::uint64_t{64} << 10));
  ASSERT_TRUE(rig.Open().ok());
  EXPECT_TRUE(rig.Write({testing::MakeAppend(1, testing::Id(0, 0), 1, 1)}).ok());
}

}  // namespace
}  // namespace rutile::wal
