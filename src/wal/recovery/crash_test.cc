#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>

#include "base/diagnostics/buggify.h"
#include "wal/format/format.h"
#include "wal/testing/rig.h"
#include "wal/wal.h"

// These tests fail the power at every possible point. The disk may keep any part of the unsynced
// data.
namespace rutile::wal {
namespace {

using sim::Loss;
using testing::Id;
using testing::LogModel;
using testing::MakeAppend;
using testing::Rig;

// Runs operations on a log and on its reference model until one fails. It tracks the states that
// recovery may find after a power failure: the log after any batch since the last sync, including
// the batch that failed.
class Trial {
 public:
  explicit Trial(std::uint64_t seed) : rig(seed) {
    rig.options = {
        .segment_bytes = 8192, .spare_segments = 1, .max_segments = 2, .compress_from_bytes = 0};
  }

  bool Open() {
    const Status status = rig.Open();
    failed_ = !status.ok();
    return status.ok();
  }
  bool failed() const { return failed_; }

  void Write(const std::vector<RegionWrite>& batch) {
    if (failed_) return;
    const LogModel before = model;
    model.Apply(batch);
    const Status status = rig.Write(batch);
    failed_ = !status.ok() && !IsRetryableError(status);
    if (IsRetryableError(status)) {
      // The batch was not acknowledged, but recovery may still find it until another write replaces
      // it.
      rejected_.push_back(model.Dump());
      model = before;
      return;
    }
    if (status.ok()) rejected_.clear();
    possible_.push_back(model.Dump());
  }
  void Sync() {
    if (failed_) return;
    failed_ = !rig.opened.wal->Sync().ok();
    if (!failed_) possible_.erase(possible_.begin(), possible_.end() - 1);
  }
  void Purge() {
    if (failed_) return;
    const Status status = rig.opened.wal->Purge();
    failed_ = !status.ok() && !IsRetryableError(status);
  }
  // Fails the power and checks that the recovered state is a possible one. It is then the only
  // possible state.
  ::testing::AssertionResult Recover(Loss loss) {
    rig.opened = {};
    rig.files.CutPower(loss);
    return Check(rig.ReopenAndDump());
  }
  ::testing::AssertionResult Check(const std::string& found) {
    possible_.insert(possible_.begin(), rejected_.begin(), rejected_.end());
    rejected_.clear();
    if (std::find(possible_.begin(), possible_.end(), found) == possible_.end()) {
      return ::testing::AssertionFailure() << "found\n"
                                           << found << "last acknowledged\n"
                                           << possible_.front() << "last written\n"
                                           << possible_.back();
    }
    possible_ = {found};
    failed_ = false;
    return ::testing::AssertionSuccess();
  }

  Rig rig;
  LogModel model;

 private:
  std::vector<std::string> possible_ = {""};  // Dumps of the states that recovery may find.
  std::vector<std::string> rejected_;         // Dumps after each batch that hit a shortage.
  bool failed_ = false;
};

constexpr int kOperations = 8;

// Runs one operation on the log that Prologue() creates. The operations are valid in any order.
void Operate(Trial& trial, int operation) {
  const testing::ModelRegion& region = trial.model.regions().at(RegionId(1));
  const LogId last = region.last;
  switch (operation) {
    case 0: return trial.Write({MakeAppend(1, last, last.term.value(), 2)});
    case 1: {
      RegionWrite write = MakeAppend(1, last, last.term.value() + 1, 3, 200);
      write.state = "voted";
      return trial.Write({write, {.region = RegionId(2), .peer = PeerId(3), .state = "x"}});
    }
    case 2: {
      // This fills the segment, so that this operation or the next one rotates.
      return trial.Write({MakeAppend(1, last, last.term.value(), 1, 2500)});
    }
    case 3: {
      const LogId prev = region.base.index < last.index && !region.entries.empty() &&
                                 last.index.Prev() != region.base.index
                             ? region.entries.at(last.index.Prev()).id
                             : region.base;
      return trial.Write(
          {{.region = RegionId(1), .peer = PeerId(1), .truncate = true, .slice = {.prev = prev}}});
    }
    case 4:
      return trial.Write({{.region = RegionId(1),
                           .peer = PeerId(1),
                           .reset = true,
                           .slice = {.prev = Id(last.index.value() + 5, last.term.value() + 1)}}});
    case 5: return trial.Write({{.region = RegionId(1), .peer = PeerId(1), .compact = last}});
    case 6: return trial.Sync();
    case 7: return trial.Purge();
    default: RUTILE_UNREACHABLE();
  }
}

void Prologue(Trial& trial) {
  ASSERT_TRUE(trial.Open());
  trial.Write({MakeAppend(1, Id(0, 0), 1, 3)});
  trial.Write({MakeAppend(3, Id(0, 0), 1, 1)});
  trial.Sync();
  ASSERT_FALSE(trial.failed());
}

// Runs the operations and fails the power during their `at`-th disk change. Returns false if they
// make fewer changes than that.
bool CrashAt(const std::vector<int>& operations, std::uint64_t at, Loss loss, std::uint64_t seed) {
  Trial trial(seed);
  Prologue(trial);
  const std::uint64_t before = trial.rig.files.changes();
  trial.rig.files.FailPowerAfter(at);
  for (const int operation : operations) Operate(trial, operation);
  const bool more = trial.rig.files.changes() - before >= at;
  std::string name;
  for (const int operation : operations) name += std::to_string(operation);
  EXPECT_TRUE(trial.Recover(loss)) << "operations " << name << " change " << at << " loss "
                                   << static_cast<int>(loss) << " seed " << seed;
  // Dropped batches must not reappear after new writes.
  const std::map<RegionId, RegionLog> regions = trial.rig.opened.regions;
  const LogId last = regions.at(RegionId(3)).last;
  const RegionWrite more_entries = MakeAppend(3, last, last.term.value(), 1);
  EXPECT_TRUE(trial.rig.Write({more_entries}).ok());
  EXPECT_TRUE(trial.rig.opened.wal->Sync().ok());
  const std::string now =
      testing::DumpLog(*trial.rig.opened.wal,
                       [&] {
                         std::map<RegionId, RegionLog> grown = regions;
                         grown.at(RegionId(3)).last = more_entries.slice.last();
                         if (grown.at(RegionId(3)).runs.empty()) {
                           grown.at(RegionId(3)).runs = {{.start = Index(1), .term = Term(1)}};
                         }
                         return grown;
                       }())
          .value();
  trial.rig.opened = {};
  trial.rig.files.CutPower(Loss::kAll);
  EXPECT_EQ(trial.rig.ReopenAndDump(), now) << "operations " << name << " change " << at;
  return more;
}

int Scale() {
  const char* scale = std::getenv("RUTILE_TEST_SCALE");
  return scale == nullptr ? 1 : std::max(1, std::atoi(scale));
}

void CrashEverywhere(const std::vector<int>& operations, std::uint64_t draws) {
  for (std::uint64_t at = 1;; ++at) {
    bool more = CrashAt(operations, at, Loss::kAll, at);
    CrashAt(operations, at, Loss::kNone, at);
    for (std::uint64_t seed = 1; seed <= draws; ++seed) {
      CrashAt(operations, at, Loss::kScatter, seed);
      CrashAt(operations, at, Loss::kSuffix, seed);
    }
    if (!more || ::testing::Test::HasFailure()) return;
  }
}

TEST(Crash, AtEveryChangeOfOneAndTwoOperations) {
  for (int a = 0; a < kOperations; ++a) {
    CrashEverywhere({a}, 4);
    for (int b = 0; b < kOperations; ++b) CrashEverywhere({a, b}, 2);
  }
}

TEST(Crash, AtEveryChangeOfThreeOperations) {
  const auto draws = static_cast<std::uint64_t>(Scale());
  for (int a = 0; a < kOperations; ++a) {
    for (int b = 0; b < kOperations; ++b) {
      for (int c = 0; c < kOperations; ++c) {
        const auto number = static_cast<std::size_t>((a * kOperations + b) * kOperations + c);
        if (number % testing::kStride == 0) CrashEverywhere({a, b, c}, draws);
      }
    }
  }
}

// Recovers from every byte prefix of the unsynced writes, and from every subset of the sectors that
// they touch.
TEST(Crash, EveryPrefixAndEverySubsetOfUnsyncedWrites) {
  for (int first = 0; first < 6; ++first) {
    for (int second = 0; second < 6; ++second) {
      Trial trial(1);
      Prologue(trial);
      const std::string synced = trial.model.Dump();
      const auto before = trial.rig.Files();
      std::vector<std::string> texts = {synced};
      for (const int operation : {first, second}) {
        if (operation == 2) continue;  // Skip rotation, which syncs in between.
        Operate(trial, operation);
        texts.push_back(trial.model.Dump());
      }
      const auto after = trial.rig.Files();
      const std::string path = trial.rig.Segments().back();
      const std::string& old_bytes = before.at(path);
      const std::string& new_bytes = after.at(path);
      std::size_t begin = 0;
      while (begin < old_bytes.size() && old_bytes[begin] == new_bytes[begin]) ++begin;
      std::size_t end = old_bytes.size();
      while (end > begin && old_bytes[end - 1] == new_bytes[end - 1]) --end;
      const auto check = [&](const std::string& bytes, const std::string& what) {
        auto files = before;
        files[path] = bytes;
        Rig rig;
        rig.options = trial.rig.options;
        rig.SetFiles(files);
        EXPECT_THAT(texts, ::testing::Contains(rig.ReopenAndDump())) << what;
      };
      for (std::size_t upto = begin; upto <= end; upto += first == 1 ? 5 : 1) {
        check(new_bytes.substr(0, upto) + old_bytes.substr(upto), std::to_string(upto));
      }
      // Use small sectors, so that one batch spans several.
      const std::size_t sector = std::max<std::size_t>(16, (end - begin) / 6 + 1);
      for (unsigned kept = 0; kept < 64; ++kept) {
        std::string bytes = old_bytes;
        for (unsigned i = 0; i < 6; ++i) {
          const std::size_t at = begin + i * sector;
          if ((kept >> i & 1) != 0 && at < bytes.size()) {
            bytes.replace(at, sector, new_bytes.substr(at, sector));
          }
        }
        check(bytes, "sectors " + std::to_string(kept));
      }
    }
  }
}

// One batch is lost and the next one survives, so recovery drops both. If a new batch of the same
// size then replaces the first, the second would be a valid successor, but it must not reappear.
// Only a batch that ends at a page boundary leaves the next batch intact, because padding
// overwrites it otherwise.
TEST(Crash, DroppedBatchesNeverReappear) {
  for (const bool first_in_segment : {true, false}) {
    int tried = 0;
    for (std::size_t size = 3600; size < 4096; size += 8) {
      Rig rig;
      ASSERT_TRUE(rig.Open().ok());
      LogModel model;
      if (!first_in_segment) {
        const RegionWrite write = MakeAppend(7, Id(0, 0), 1, 1);
        rig.Append(write);
        model.Apply(write);
      }
      const auto before = rig.Files();
      ASSERT_TRUE(rig.Write({MakeAppend(1, Id(0, 0), 1, 1, size)}).ok());
      ASSERT_TRUE(rig.Write({MakeAppend(2, Id(0, 0), 1, 1, 500)}).ok());
      auto files = rig.Files();
      const std::string path = rig.Segments().back();
      const std::uint64_t second = kFirstBatchOffset + kPageBytes;
      BatchHeader header;
      if (DecodeBatchHeader(files[path].substr(second), SignatureOf(1), second, &header) !=
          HeaderState::kValid) {
        continue;
      }
      ++tried;
      files[path].replace(second - 512, 512, before.at(path), second - 512, 512);
      rig.SetFiles(files);
      ASSERT_EQ(rig.ReopenAndDump(), model.Dump());
      EXPECT_GT(rig.opened.dropped_tail_bytes, size + 500);
      const RegionWrite instead = MakeAppend(1, Id(0, 0), 2, 1, size);
      rig.Append(instead);
      model.Apply(instead);
      EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
    }
    EXPECT_EQ(tried, 1);
  }
}

// Everything that recovery reports counts as acknowledged, even if it came from the page cache of a
// process that was killed before it could sync.
TEST(Crash, RecoveredEntriesAreDurable) {
  for (int batches = 1; batches <= 2; ++batches) {
    Rig rig;
    ASSERT_TRUE(rig.Open().ok());
    LogModel model;
    for (int i = 0; i < batches; ++i) {
      const RegionWrite write = MakeAppend(static_cast<std::uint64_t>(1 + i), Id(0, 0), 1, 1);
      ASSERT_TRUE(rig.Write({write}).ok());
      model.Apply(write);
    }
    ASSERT_EQ(rig.ReopenAndDump(), model.Dump());
    ASSERT_TRUE(rig.CutPower(Loss::kAll).ok());
    EXPECT_EQ(rig.ReopenAndDump(), model.Dump());
  }
}

// Randomly makes disk space and file descriptors scarce or plentiful.
void RandomizeResources(sim::SimFileSystem& files, Random& random) {
  constexpr std::uint64_t kPlenty = std::uint64_t{1} << 40;
  files.SetCapacity(random.OneIn(2) ? kPlenty : files.used_bytes() + random.Below(20'000));
  files.RestoreDescriptors();
  if (random.OneIn(4)) files.ExhaustDescriptorsFor(Seconds(1));
}

void RestoreResources(sim::SimFileSystem& files) {
  files.SetCapacity(std::uint64_t{1} << 40);
  files.RestoreDescriptors();
}

// Runs a long random workload with many crashes, some of them during recovery. With
// `with_shortages`, the disk is copy-on-write, and space and descriptors occasionally run out.
void RunRandomHistory(std::uint64_t seed, bool with_shortages) {
  const Buggify buggify(seed, seed % 2 == 0 ? 0 : 50);
  Trial trial(seed);
  trial.rig.files.SetSpaceModel(/*has_quota=*/seed % 2 == 0, /*copies_on_write=*/with_shortages);
  SeededRandom random(seed * 977);
  trial.rig.options.segment_bytes = 8192 + 4096 * random.Below(3);
  trial.rig.options.compress_from_bytes = seed % 2 == 0 ? 0 : 64;
  testing::RandomWrites writes(random, {});
  ASSERT_TRUE(trial.Open());
  for (int crash = 0; crash < 6; ++crash) {
    if (!random.OneIn(6)) trial.rig.files.FailPowerAfter(1 + random.Below(150));
    for (int i = 0; i < 60 && !trial.failed(); ++i) {
      if (with_shortages && random.OneIn(3)) RandomizeResources(trial.rig.files, random);
      trial.Write(writes.Batch(trial.model));
      if (random.OneIn(2)) trial.Sync();
      if (random.OneIn(5)) trial.Purge();
      if (random.OneIn(4) && !trial.failed()) {
        static_cast<void>(trial.rig.opened.wal->Prefill());
      }
    }
    if (random.OneIn(2)) RestoreResources(trial.rig.files);
    trial.rig.opened = {};
    trial.rig.files.CutPower(Loss::kAny);
    while (random.OneIn(3)) {
      // Recovery itself may be interrupted by a power failure.
      trial.rig.files.FailPowerAfter(1 + random.Below(12));
      static_cast<void>(trial.rig.Open());
      trial.rig.opened = {};
      trial.rig.files.CutPower(Loss::kAny);
    }
    RestoreResources(trial.rig.files);
    ASSERT_TRUE(trial.Check(trial.rig.ReopenAndDump())) << "seed " << seed << " crash " << crash;
    trial.model = LogModel();
    // Continue the model from the recovered state.
    for (const auto& [id, log] : trial.rig.opened.regions) {
      RegionWrite write{.region = id, .peer = log.peer, .state = log.state};
      write.slice.prev = log.base;
      while (write.slice.last().index < log.last.index) {
        const LogSlice slice =
            trial.rig.opened.wal->Read(id, write.slice.last().index, log.last.index, 1 << 20)
                .value();
        write.slice.entries.insert(write.slice.entries.end(), slice.entries.begin(),
                                   slice.entries.end());
      }
      trial.model.Apply(write);
    }
  }
}

TEST(Crash, RandomHistories) {
  const std::uint64_t histories = 80 * static_cast<std::uint64_t>(Scale()) / testing::kStride;
  for (std::uint64_t seed = 1; seed <= histories && !HasFailure(); ++seed)
    RunRandomHistory(seed, false);
}

TEST(Crash, RandomHistoriesWithResourceShortages) {
  const std::uint64_t histories = 80 * static_cast<std::uint64_t>(Scale()) / testing::kStride;
  for (std::uint64_t seed = 1; seed <= histories && !HasFailure(); ++seed)
    RunRandomHistory(seed, true);
}

// After a failed sync, the page cache keeps data that may never reach the disk, and later syncs
// succeed. A process that restarts on the same machine reads from that cache.
TEST(Crash, RecoveredEntriesAreDurableEvenAfterAFailedSync) {
  std::size_t reported = 0;
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    Rig rig(seed);
    ASSERT_TRUE(rig.Open().ok());
    rig.Append(MakeAppend(1, {}, 1, 2));
    ASSERT_TRUE(rig.Write({MakeAppend(1, Id(2, 1), 1, 3)}).ok());
    rig.files.FailNext(sim::SimFileSystem::Operation::kSync);
    ASSERT_FALSE(rig.opened.wal->Sync().ok());
    rig.Kill();
    const std::string before = rig.ReopenAndDump();
    if (rig.opened.regions.at(RegionId(1)).last == Id(5, 1)) ++reported;
    ASSERT_TRUE(rig.CutPower(Loss::kAll).ok());
    ASSERT_EQ(rig.ReopenAndDump(), before) << seed;
  }
  EXPECT_GT(reported, 0u);
}

}  // namespace
}  // namespace rutile::wal
