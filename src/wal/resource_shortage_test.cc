// Want of space, of descriptors and of memory passes, and then the log goes on. What has failed for
// good never looks like that.

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "wal/testing/rig.h"
#include "wal/wal.h"

namespace rutile::wal {
namespace {

using ::testing::HasSubstr;
using testing::Id;
using ::testing::IsEmpty;
using testing::Rig;
using testing::WriteOf;
using Operation = sim::SimFileSystem::Operation;

// A log with a writer, and a region that only grows.
struct GrowingLog {
  GrowingLog(bool has_quota, bool copies_on_write) {
    rig.options.max_segments = 100;
    rig.files.SetKind(has_quota, copies_on_write);
    const Status opened = rig.Open();
    RUTILE_CHECK(opened.ok(), opened.ToString());
    writer = std::make_unique<LogWriter>(
        *rig.opened.wal, executor, clock, LogWriter::Options{.max_batch_bytes = 2000},
        [this](const Status& status) { failures.push_back(status.ToString()); });
  }

  void Submit(std::uint64_t count) {
    for (; count > 0; --count, ++submitted) {
      writer->Submit(WriteOf(1, Id(submitted, submitted == 0 ? 0 : 1), 1, 1, 1000),
                     [this] { ++done; });
    }
  }
  void RunFor(Duration time) { rig.world.RunFor(time); }
  void FillDisk() { rig.files.SetCapacity(rig.files.used_bytes()); }
  void MakeRoom() { rig.files.SetCapacity(std::uint64_t{1} << 30); }
  // All has been acknowledged, and is there after a power cut.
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

TEST(Lack, WithoutDescriptorsTheLogWaitsAtTheChangeOfSegments) {
  GrowingLog log(false, false);
  log.rig.files.TakeDescriptorsFor(Seconds(10));
  log.Submit(40);
  log.RunFor(Seconds(9));
  EXPECT_GT(log.done, 5u) << "the segment that is open can be filled";
  EXPECT_LT(log.done, 40u);
  EXPECT_THAT(log.writer->space().ToString(), HasSubstr("Too many open files"));
  log.RunFor(Seconds(3));
  log.ExpectAllIsDurable();
}

// What is lacking is there again after a second.
TEST(Lack, MayBeginAtAnyStep) {
  for (const bool of_space : {false, true}) {
    for (std::uint64_t at = 1, steps = 1; at <= steps; ++at) {
      GrowingLog log(at % 2 == 0, /*copies_on_write=*/of_space);
      steps = 0;
      log.rig.files.SetObserver([&](std::string_view) {
        if (++steps != at) return;
        if (!of_space) return log.rig.files.TakeDescriptorsFor(Seconds(1));
        log.FillDisk();
        log.rig.world.After(Seconds(1), [&log] { log.MakeRoom(); });
      });
      log.Submit(40);
      log.RunFor(Seconds(5));
      log.rig.files.SetObserver(nullptr);
      log.ExpectAllIsDurable();
      ASSERT_FALSE(::testing::Test::HasFailure()) << "step " << at << " of space " << of_space;
      ASSERT_GT(steps, 40u);
    }
  }
}

TEST(Lack, ADiskThatCopiesOnWriteMayBeFullInTheMiddleOfASegment) {
  GrowingLog log(false, true);
  log.Submit(3);
  log.RunFor(Seconds(1));
  EXPECT_EQ(log.done, 3u);
  log.FillDisk();
  log.Submit(60);
  log.RunFor(Seconds(10));
  EXPECT_GT(log.done, 3u) << "what was prepared is given up for it";
  EXPECT_LT(log.done, 63u);
  EXPECT_EQ(log.writer->space().code(), Code::kResourceExhausted);
  log.MakeRoom();
  log.RunFor(Seconds(1));
  log.ExpectAllIsDurable();
}

TEST(Lack, AFullDiskThatCopiesOnWriteDoesNotKeepTheLogFromOpening) {
  GrowingLog log(false, true);
  log.Submit(3);
  log.RunFor(Seconds(1));
  log.writer = nullptr;
  log.rig.Kill();
  log.FillDisk();
  EXPECT_THAT(log.rig.Reopened(), HasSubstr("last 3@1")) << "spare files are room enough";
}

TEST(Lack, AQuotaIsNotWrittenAgainstForEver) {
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
  log.MakeRoom();
  log.RunFor(Seconds(1));
  log.ExpectAllIsDurable();
}

TEST(Lack, ASyncThatFailsForWantOfSpaceIsFinal) {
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
  const Status after = log.rig.Write({WriteOf(2, Id(0, 0), 1, 1)});
  EXPECT_FALSE(after.ok());
  EXPECT_FALSE(MayTryAgain(after)) << after.ToString();
}

// A process that died between the renaming of a new segment and the sync of its directory leaves a
// segment with nothing in it, under a name that a power cut takes back.
TEST(Lack, TheNameOfASegmentIsDurableBeforeWhatIsInItAlsoAfterARestart) {
  Rig rig;
  ASSERT_TRUE(rig.Open().ok());
  rig.files.SetObserver([&](std::string_view change) {
    if (change.starts_with("rename")) rig.files.FailNext(Operation::kSync);
  });
  LogId last;
  for (Status status; status.ok();) {
    const RegionWrite write = WriteOf(1, last, 1, 1, 1000);
    status = rig.Write({write});
    if (status.ok()) status = rig.opened.wal->Sync();
    if (status.ok()) last = write.slice.last();
  }
  rig.files.SetObserver(nullptr);
  ASSERT_EQ(rig.Segments().size(), 2u);
  ASSERT_TRUE(rig.Open().ok());
  ASSERT_EQ(rig.opened.regions.at(RegionId(1)).last, last);
  rig.Append(WriteOf(1, last, 1, 1));
  ASSERT_TRUE(rig.CutPower(sim::Loss::kAll).ok());
  EXPECT_EQ(rig.opened.regions.at(RegionId(1)).last, Id(last.index.value() + 1, 1));
}

}  // namespace
}  // namespace rutile::wal
