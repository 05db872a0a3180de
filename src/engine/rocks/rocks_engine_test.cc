// Tests that are specific to the RocksDB engine: processes that are killed at any point, and
// failing disks.

#include "engine/rocks/rocks_engine.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdlib>

#include "base/random.h"
#include "codec/integers.h"
#include "engine/read_meter.h"
#include "engine/rocks/damage/rocks_health.h"
#include "engine/rocks/rocks_testing.h"
#include "engine/testing/engines.h"
#include "engine/testing/model.h"

namespace rutile::engine {
namespace {

using testing::Dump;
using testing::FromEnvironment;
using ::testing::HasSubstr;
using testing::Model;
using testing::TemporaryDirectory;

RocksOptions TinyBuffers(const std::string& directory) {
  return {.directory = directory, .write_buffer_bytes = 64 << 10};
}

std::uint64_t StatisticOf(const KvEngine& engine, std::string_view name) {
  for (const auto& [own, value] : engine.Statistics()) {
    if (own == name) return value;
  }
  ADD_FAILURE() << "there is no statistic " << name;
  return 0;
}

TEST(RocksStatistics, WritesThatWaitForFlushesCountAsStalled) {
  TemporaryDirectory directory;
  RocksOptions options = TinyBuffers(directory.path());
  options.overrides = "max_write_buffer_number=2";
  const auto engine = OpenRocksEngine(options).value();
  EXPECT_EQ(StatisticOf(*engine, "write_stall_micros"), 0U);
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, "key", std::string(1 << 20, 'x'));
  for (int i = 0; i < 1000 && StatisticOf(*engine, "write_stall_micros") == 0; ++i) {
    for (int j = 0; j < 4; ++j) ASSERT_TRUE(engine->Write(batch).ok());
  }
  EXPECT_GT(StatisticOf(*engine, "write_stall_micros"), 0U);
}

TEST(RocksReclaimer, TombstonesInARangeThatIsNoLongerWrittenAreCompacted) {
  TemporaryDirectory directory;
  const auto engine = OpenRocksEngine({.directory = directory.path(),
                                       .blob_gc_interval = std::chrono::milliseconds(2)})
                          .value();
  SeededRandom random(1);
  WriteBatch puts;
  WriteBatch deletes;
  for (int i = 0; i < 4000; ++i) {
    std::string value;
    while (value.size() < 1000) codec::PutFixed64(&value, random.Next());
    puts.Put(ColumnFamily::kDefault, std::to_string(i), value);
    if (i > 0) deletes.Delete(ColumnFamily::kDefault, std::to_string(i));
  }
  ASSERT_TRUE(engine->Write(puts).ok() && engine->Flush().ok());
  ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
  ASSERT_TRUE(engine->Write(deletes).ok() && engine->Flush().ok());
  const auto is_small = [&] { return StatisticOf(*engine, "table_file_bytes") < 100'000; };
  EXPECT_TRUE(testing::Eventually(is_small));
  EXPECT_TRUE(engine->Get(ColumnFamily::kDefault, "0").value());
}

// Until the engine knows that, each iterator walks its records twice.
TEST(RocksStatistics, ASmallDatabaseIsKnownToHaveNoRangeTombstonesWhenItOpens) {
  TemporaryDirectory directory;
  for (int start = 0; start < 2; ++start) {
    const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
    EXPECT_EQ(StatisticOf(*engine, "may_have_range_deletions"), 0U);
    WriteBatch batch;
    batch.Put(ColumnFamily::kDefault, "key", "value");
    ASSERT_TRUE(engine->Write(batch).ok());
    ASSERT_TRUE(engine->Flush().ok());
  }
}

TEST(RocksStatistics, AMeterCountsOnlyTheReadsDuringItsLifetime) {
  TemporaryDirectory directory;
  const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  WriteBatch puts, deletes;
  for (const char* key : {"a", "b", "c"}) puts.Put(ColumnFamily::kDefault, key, "value");
  deletes.Delete(ColumnFamily::kDefault, "b");
  ASSERT_TRUE(engine->Write(puts).ok());
  ASSERT_TRUE(engine->Flush().ok());
  ASSERT_TRUE(engine->Write(deletes).ok());
  const auto scan = [snapshot = engine->GetSnapshot()] {
    const ReadMeter meter;
    const auto iterator = snapshot->NewIterator(ColumnFamily::kDefault, {});
    for (iterator->Seek(""); iterator->Valid();) iterator->Next();
    return meter.counts();
  };
  const ReadCounts cold = scan();
  EXPECT_GT(cold.block_reads, 0U);
  EXPECT_GT(cold.block_read_bytes, 0U);
  EXPECT_GT(cold.block_read_nanos, 0U);
  const ReadCounts warm = scan();
  EXPECT_EQ(warm.block_reads + warm.block_read_bytes + warm.block_read_nanos, 0U);
  EXPECT_GT(warm.block_cache_hits, 0U);
  EXPECT_EQ(warm.tombstones_skipped, 1U);
  EXPECT_EQ(warm.keys_skipped, 3U);
}

TEST(RocksStatistics, CompactionDebtBelongsToItsColumnFamily) {
  TemporaryDirectory directory;
  const auto engine =
      OpenRocksEngine(
          {.directory = directory.path(),
           .overrides = "disable_auto_compactions=true;level0_file_num_compaction_trigger=2"})
          .value();
  WriteBatch batch;
  batch.Put(ColumnFamily::kWrite, "key", "value");
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(engine->Write(batch).ok());
    ASSERT_TRUE(engine->Flush().ok());
  }
  EXPECT_GT(StatisticOf(*engine, "write_pending_compaction_bytes"), 0U);
  EXPECT_EQ(StatisticOf(*engine, "lock_pending_compaction_bytes"), 0U);
}

TEST(RocksSnapshots, ABulkSnapshotDoesNotFillTheBlockCache) {
  TemporaryDirectory directory;
  const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  constexpr std::size_t kBytes = 100'000;
  const std::string key = "key-12345678";
  WriteBatch batch;
  batch.Put(ColumnFamily::kWrite, key, std::string(kBytes, 'v'));
  ASSERT_TRUE(engine->Write(batch).ok());
  ASSERT_TRUE(engine->Flush().ok());
  const std::uint64_t before = StatisticOf(*engine, "block_cache_bytes");
  const auto cached_after_reading = [&](const Snapshot& snapshot) {
    EXPECT_TRUE(snapshot.Get(ColumnFamily::kWrite, key).value());
    snapshot.NewIterator(ColumnFamily::kWrite, {})->Seek(key);
    snapshot.NewVersionCursor()->Seek(key);
    return StatisticOf(*engine, "block_cache_bytes");
  };
  EXPECT_LT(cached_after_reading(*engine->GetBulkSnapshot()), before + kBytes);
  EXPECT_GE(cached_after_reading(*engine->GetSnapshot()), before + kBytes);
}

TEST(RocksIterators, SkipSstsWithoutNewerVersions) {
  TemporaryDirectory directory;
  const auto engine =
      OpenRocksEngine({.directory = directory.path(), .overrides = "disable_auto_compactions=true"})
          .value();
  const auto flush = [&](WriteBatch::Kind kind, std::string key, std::uint64_t ts) {
    codec::PutBigEndian64(&key, ~ts);
    WriteBatch batch;
    batch.Add({.kind = kind, .family = ColumnFamily::kWrite, .key = key});
    ASSERT_TRUE(engine->Write(batch).ok());
    ASSERT_TRUE(engine->Flush().ok());
  };
  const auto keys_above = [&](std::uint64_t ts) {
    std::string keys;
    const auto snapshot = engine->GetSnapshot();
    const auto iterator = snapshot->NewIterator(ColumnFamily::kWrite, {.newer_than = ts});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) keys += iterator->key().front();
    return keys;
  };
  flush(WriteBatch::Kind::kPut, "a", 20);
  flush(WriteBatch::Kind::kPut, "b", 10);
  flush(WriteBatch::Kind::kPut, "c", 30);
  EXPECT_EQ(keys_above(9), "abc");
  EXPECT_EQ(keys_above(10), "ac");
  flush(WriteBatch::Kind::kDelete, "c", 30);
  EXPECT_EQ(keys_above(10), "a");
  ASSERT_TRUE(engine->Compact(ColumnFamily::kWrite, {}).ok());
  EXPECT_THAT(keys_above(19), HasSubstr("a"));
  EXPECT_EQ(keys_above(30), "");
}

// --- Killed processes

// Returns the writer's n-th batch: some random changes, and the value n in every column family.
WriteBatch NumberedBatch(std::uint64_t n) {
  SeededRandom random(n);
  WriteBatch batch = testing::RandomBatch(random, 6);
  batch.Put(ColumnFamily::kDefault, "bulk" + std::to_string(n % 50), std::string(500, 'x'));
  for (const ColumnFamily family : kAllColumnFamilies) batch.Put(family, "last", std::to_string(n));
  return batch;
}

// The writer process sends this to the test after each batch.
struct Report {
  std::uint64_t n = 0;
  std::uint64_t written = 0;
  std::uint64_t durable = 0;
};

constexpr char kDirectoryVariable[] = "RUTILE_ENGINE_CRASH_DIRECTORY";
constexpr int kReportDescriptor = 9;

// This is not a test but the body of the writer process, which runs until it is killed.
TEST(RocksCrash, DISABLED_Writer) {
  const char* directory = std::getenv(kDirectoryVariable);
  ASSERT_NE(directory, nullptr) << "only another test may start this one";
  const auto engine = OpenRocksEngine(TinyBuffers(directory)).value();
  for (std::uint64_t n = 1;; ++n) {
    ASSERT_TRUE(engine->Write(NumberedBatch(n)).ok());
    if (n % 400 == 0) {
      ASSERT_TRUE(engine->Flush().ok());
    }
    const Report report = {
        .n = n, .written = engine->WrittenSequence(), .durable = engine->DurableSequence()};
    if (write(kReportDescriptor, &report, sizeof(report)) != sizeof(report)) return;
  }
}

// Runs the writer above in a new process of this binary. A plain fork would lack RocksDB's threads.
class Writer {
 public:
  explicit Writer(const std::string& directory) {
    int ends[2];
    RUTILE_CHECK(pipe2(ends, O_CLOEXEC) == 0);
    reports_ = ends[0];
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[1], kReportDescriptor);
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    setenv(kDirectoryVariable, directory.c_str(), 1);
    std::string binary = "/proc/self/exe";
    std::string filter = "--gtest_filter=RocksCrash.DISABLED_Writer";
    std::string disabled = "--gtest_also_run_disabled_tests";
    char* arguments[] = {binary.data(), filter.data(), disabled.data(), nullptr};
    RUTILE_CHECK(posix_spawn(&process_, binary.c_str(), &actions, nullptr, arguments, environ) ==
                 0);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[1]);
  }
  ~Writer() { close(reports_); }
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;

  // Kills the process after `batches` reports, and returns all the reports that it sent.
  std::vector<Report> KillAfter(std::uint64_t batches) {
    std::vector<Report> reports;
    Report report;
    while (read(reports_, &report, sizeof(report)) == sizeof(report)) {
      reports.push_back(report);
      if (reports.size() == batches) kill(process_, SIGKILL);
    }
    int status = 0;
    waitpid(process_, &status, 0);
    RUTILE_CHECK(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL,
                 "the writer exited before it was killed");
    return reports;
  }

 private:
  int reports_ = -1;
  pid_t process_ = -1;
};

TEST(RocksCrash, AKilledProcessRecoversWholeBatchesAndAllDurableOnes) {
  SeededRandom random(FromEnvironment("RUTILE_SEED", 1));
  const std::uint64_t rounds = 3 * FromEnvironment("RUTILE_TEST_SCALE", 1);
  for (std::uint64_t round = 0; round < rounds; ++round) {
    TemporaryDirectory directory;
    const std::vector<Report> reports = Writer(directory.path()).KillAfter(50 + random.Below(2500));
    std::uint64_t durable = 0;  // The last batch that was reported as durable.
    for (const Report& report : reports) {
      ASSERT_LE(report.durable, report.written);
      for (; durable < report.n && reports[durable].written <= report.durable; ++durable) {
      }
    }
    const auto engine = OpenRocksEngine(TinyBuffers(directory.path())).value();
    const auto last = engine->Get(ColumnFamily::kMeta, "last").value();
    const std::uint64_t found = last ? std::stoull(*last) : 0;
    EXPECT_GE(found, durable);
    // The process may have written one more batch than it reported.
    EXPECT_LE(found, reports.back().n + 1);
    Model expected;
    for (std::uint64_t n = 1; n <= found; ++n) expected.Apply(NumberedBatch(n));
    EXPECT_TRUE(Dump(*engine) == expected) << "not the state after batch " << found;
  }
}

// --- Failing disks

// An Env that injects `fault` into the writes and syncs of SSTs.
class FailingEnv final : public rocksdb::EnvWrapper {
 public:
  FailingEnv() : EnvWrapper(rocksdb::Env::Default()) {}

  enum class Fault : std::uint8_t { kNone, kNoSpace, kSync };
  std::atomic<Fault> fault = Fault::kNone;

  // Skips the pause of one second that RocksDB makes after an error.
  void SleepForMicroseconds(int /*micros*/) override {}

  rocksdb::Status NewWritableFile(const std::string& name,
                                  std::unique_ptr<rocksdb::WritableFile>* result,
                                  const rocksdb::EnvOptions& options) override {
    std::unique_ptr<rocksdb::WritableFile> file;
    rocksdb::Status status = target()->NewWritableFile(name, &file, options);
    if (status.ok() && name.ends_with(".sst")) {
      *result = std::make_unique<FailingFile>(std::move(file), fault);
    } else {
      *result = std::move(file);
    }
    return status;
  }

 private:
  class FailingFile final : public rocksdb::WritableFileWrapper {
   public:
    FailingFile(std::unique_ptr<rocksdb::WritableFile> file, const std::atomic<Fault>& fault)
        : WritableFileWrapper(file.get()), file_(std::move(file)), fault_(fault) {}

    using WritableFileWrapper::PositionedAppend;
    rocksdb::Status PositionedAppend(const rocksdb::Slice& data, std::uint64_t offset) override {
      if (fault_ == Fault::kNoSpace) return rocksdb::Status::NoSpace("No space left on device");
      return WritableFileWrapper::PositionedAppend(data, offset);
    }
    rocksdb::Status Sync() override { return Fsync(); }
    rocksdb::Status Fsync() override {
      if (fault_ == Fault::kSync) return rocksdb::Status::IOError("Input/output error");
      return WritableFileWrapper::Fsync();
    }

   private:
    const std::unique_ptr<rocksdb::WritableFile> file_;
    const std::atomic<Fault>& fault_;
  };
};

WriteBatch OnePut() {
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, "a", std::string(1000, 'x'));
  return batch;
}

TEST(RocksFailure, WithFailOnNoSpaceAFullDiskStopsAllWrites) {
  TemporaryDirectory directory;
  FailingEnv env;
  const std::atomic<bool> fail_on_no_space = true;
  const auto engine =
      OpenRocksEngine(
          {.directory = directory.path(), .fail_on_no_space = &fail_on_no_space, .env = &env})
          .value();
  ASSERT_TRUE(engine->Write(OnePut()).ok());
  env.fault = FailingEnv::Fault::kNoSpace;
  const Status failed = engine->Flush();
  EXPECT_EQ(failed.code(), Code::kResourceExhausted);
  EXPECT_THAT(failed.ToString(), HasSubstr(directory.path()));
  EXPECT_THAT(failed.ToString(), HasSubstr("free some space"));
  env.fault = FailingEnv::Fault::kNone;
  EXPECT_EQ(engine->Write(OnePut()).code(), Code::kResourceExhausted);
  EXPECT_EQ(engine->Flush().code(), Code::kResourceExhausted);
  EXPECT_LT(engine->DurableSequence(), engine->WrittenSequence());
  EXPECT_TRUE(engine->Get(ColumnFamily::kDefault, "a").value().has_value());
  EXPECT_THAT(engine->Statistics(), ::testing::Contains(::testing::Pair("failed", 1)));
}

TEST(RocksFailure, FailedSyncInTheBackgroundStopsWritingAndIsNotRetried) {
  TemporaryDirectory directory;
  FailingEnv env;
  RocksOptions options = TinyBuffers(directory.path());
  options.env = &env;
  const auto engine = OpenRocksEngine(options).value();
  const std::uint64_t durable = engine->DurableSequence();
  env.fault = FailingEnv::Fault::kSync;
  Status status;
  // The memtables fill up, a background flush fails, and writes then start to fail.
  for (int i = 0; i < 100'000 && status.ok(); ++i) status = engine->Write(OnePut());
  EXPECT_EQ(status.code(), Code::kIoError);
  env.fault = FailingEnv::Fault::kNone;
  EXPECT_EQ(engine->Write(OnePut()).code(), Code::kIoError);
  EXPECT_EQ(engine->Flush().code(), Code::kIoError);
  EXPECT_EQ(engine->DurableSequence(), durable);
}

TEST(RocksFailure, ASecondEngineInTheSameDirectoryIsRejected) {
  TemporaryDirectory directory;
  const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  const Status second = OpenRocksEngine({.directory = directory.path()}).status();
  EXPECT_EQ(second.code(), Code::kIoError);
  EXPECT_THAT(second.ToString(), HasSubstr(directory.path()));
}

TEST(RocksFailure, TheErrorNamesADirectoryThatCannotBeCreated) {
  EXPECT_THAT(OpenRocksEngine({.directory = "/proc/no such place"}).status().ToString(),
              HasSubstr("/proc/no such place"));
}

TEST(RocksRead, AnIteratorSkipsAtMostMaxSkippedTombstones) {
  TemporaryDirectory directory;
  const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  constexpr int kDeleted = 1000;
  WriteBatch puts, deletions;
  for (int i = 0; i < kDeleted; ++i) {
    const std::string key = "b" + std::to_string(kDeleted + i);
    puts.Put(ColumnFamily::kDefault, key, "v");
    deletions.Delete(ColumnFamily::kDefault, key);
  }
  puts.Put(ColumnFamily::kDefault, "a", "first");
  puts.Put(ColumnFamily::kDefault, "c", "last");
  ASSERT_TRUE(engine->Write(puts).ok());
  ASSERT_TRUE(engine->Write(deletions).ok());
  const auto snapshot = engine->GetSnapshot();

  for (const bool forward : {true, false}) {
    SCOPED_TRACE(forward);
    const auto limited = snapshot->NewIterator(ColumnFamily::kDefault, {.max_skipped = 100});
    forward ? limited->Seek("") : limited->SeekBefore("");
    ASSERT_TRUE(limited->Valid());
    forward ? limited->Next() : limited->Prev();
    EXPECT_FALSE(limited->Valid());
    EXPECT_EQ(limited->status().code(), Code::kDeadlineExceeded);
  }
  // These come last, because the engine then remembers the gap.
  for (const bool forward : {true, false}) {
    const auto unlimited = snapshot->NewIterator(ColumnFamily::kDefault, {});
    forward ? unlimited->Seek("") : unlimited->SeekBefore("");
    forward ? unlimited->Next() : unlimited->Prev();
    ASSERT_TRUE(unlimited->Valid());
    EXPECT_EQ(unlimited->value(), forward ? "last" : "first");
  }
}

TEST(RocksHealth, KeepsTheFirstFailureAndTheGreatestSequence) {
  RocksHealth health;
  EXPECT_TRUE(health.Check().ok());
  health.RaiseDurable(5);
  health.RaiseDurable(3);
  EXPECT_EQ(health.durable(), 5u);
  EXPECT_EQ(health.Fail(Status(Code::kIoError, "first")).message(), "first");
  EXPECT_EQ(health.Fail(Status(Code::kCorruption, "second")).message(), "first");
  EXPECT_EQ(health.Check().message(), "first");
}

}  // namespace
}  // namespace rutile::engine
