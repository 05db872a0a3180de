// Tests how the engine behaves, and what it logs, when the disk is full for all writers or only for
// compactions.

#include "engine/rocks/rocks_space.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <thread>

#include "base/random.h"
#include "codec/integers.h"
#include "engine/rocks/blob/rocks_blobs.h"
#include "engine/rocks/damage/rocks_orphans.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/rocks/rocks_log.h"
#include "engine/rocks/rocks_status.h"
#include "engine/rocks/rocks_testing.h"
#include "engine/testing/engines.h"

namespace rutile::engine {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using testing::TemporaryDirectory;

constexpr std::uint64_t kPlenty = std::uint64_t{1} << 40;

// A file system whose free space and descriptors the test controls.
class LimitedSpace final : public rocksdb::FileSystemWrapper {
 public:
  LimitedSpace() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "LimitedSpace"; }
  rocksdb::IOStatus GetFreeSpace(const std::string&, const rocksdb::IOOptions&, std::uint64_t* free,
                                 rocksdb::IODebugContext*) override {
    ++attempts;
    *free = bytes;
    return rocksdb::IOStatus::OK();
  }
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    if (!may_write) return NoDescriptor();
    return FileSystemWrapper::NewWritableFile(path, options, file, debug);
  }
  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    if (!may_read) return NoDescriptor();
    return FileSystemWrapper::NewRandomAccessFile(path, options, file, debug);
  }

  std::atomic<std::uint64_t> bytes{kPlenty};
  std::atomic<int> attempts{0};  // Counts free space queries and failed opens.
  // While one of these is false, the corresponding open fails with EMFILE.
  std::atomic<bool> may_write{true}, may_read{true};

 private:
  rocksdb::IOStatus NoDescriptor() {
    ++attempts;
    return rocksdb::IOStatus::IOError("While open a file", std::strerror(EMFILE));
  }
};

class FullDisk : public ::testing::Test {
 protected:
  static constexpr std::uint64_t kReserve = 2 << 20;

  FullDisk() { Reopen(); }
  void Reopen() {
    engine_ = nullptr;
    engine_ = OpenRocksEngine({.directory = directory_.path(),
                               .write_buffer_bytes = 64 << 10,
                               .sst_bytes = 4 * kMinBlobBytes,
                               .blob_gc_interval = std::chrono::milliseconds(2),
                               .reserved_free_bytes = kReserve,
                               .fail_on_no_space = &fail_on_no_space_,
                               .logger = &logger_,
                               .env = env_.get()})
                  .value();
  }
  void Write(const std::string& key, std::size_t bytes = 10) {
    WriteBatch batch;
    batch.Put(ColumnFamily::kDefault, key, std::string(bytes, 'v'));
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  // Returns once a flush is waiting for space or for a descriptor.
  void AwaitBlockedFlush() const {
    const int before = space_->attempts;
    ASSERT_TRUE(testing::Eventually([&] { return space_->attempts >= before + 2; }));
  }
  bool DeletesOrphan(const std::string& name) const {
    const std::string orphan = directory_.path() + name;
    std::ofstream(orphan) << "torn";
    return testing::Eventually([&] { return !std::filesystem::exists(orphan); });
  }
  bool WasLogged(const std::string& text) const {
    return ::testing::Value(lines_.lines(), Contains(HasSubstr(text)));
  }
  std::uint64_t Statistic(const std::string& name) const {
    for (const auto& [known, value] : engine_->Statistics()) {
      if (known == name) return value;
    }
    return 0;
  }

  TemporaryDirectory directory_;
  const std::shared_ptr<LimitedSpace> space_ = std::make_shared<LimitedSpace>();
  const std::unique_ptr<rocksdb::Env> env_ = rocksdb::NewCompositeEnv(space_);
  std::atomic<bool> fail_on_no_space_ = false;
  testing::CapturingSink lines_;
  Logger logger_{lines_, LogLevel::kInfo};
  std::unique_ptr<KvEngine> engine_;
};

TEST_F(FullDisk, AFlushWaitsForFreeSpaceAndThenSucceeds) {
  Write("key");
  space_->bytes = 1000;
  Status flushed(Code::kInternal, "not yet");
  std::thread flusher([&] { flushed = engine_->Flush(); });
  AwaitBlockedFlush();
  EXPECT_LT(engine_->DurableSequence(), engine_->WrittenSequence());
  Write("key");  // The engine still accepts writes.
  space_->bytes = kPlenty;
  flusher.join();
  EXPECT_TRUE(flushed.ok()) << flushed.ToString();
  EXPECT_TRUE(engine_->Flush().ok());
  EXPECT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
}

TEST_F(FullDisk, AFlushWaitsForDescriptors) {
  for (std::atomic<bool>* may : {&space_->may_write, &space_->may_read}) {
    Write("key");
    *may = false;
    Status flushed(Code::kInternal, "not yet");
    std::thread flusher([&] { flushed = engine_->Flush(); });
    AwaitBlockedFlush();
    *may = true;
    flusher.join();
    EXPECT_TRUE(flushed.ok()) << flushed.ToString();
  }
  EXPECT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
}

TEST_F(FullDisk, ACompactionWithoutDescriptorsDoesNotStopTheEngine) {
  for (int i = 0; i < 2; ++i) {
    Write("a", 1000);
    ASSERT_TRUE(engine_->Flush().ok());
  }
  space_->may_write = false;
  EXPECT_FALSE(engine_->Compact(ColumnFamily::kDefault, {}).ok());
  space_->may_write = true;
  Write("a");
  EXPECT_TRUE(engine_->Flush().ok());
  EXPECT_TRUE(engine_->Compact(ColumnFamily::kDefault, {}).ok());
}

TEST_F(FullDisk, ACompactionFailsBeforeUsingTheReserveAndIsRetried) {
  space_->bytes = (1 << 20) + (1 << 19);  // This is enough for flushes.
  for (int i = 0; i < 5; ++i) {
    Write("a", 1000);
    Write("z", 1000);
    ASSERT_TRUE(engine_->Flush().ok());
  }
  ASSERT_TRUE(testing::Eventually([&] { return WasLogged("No space"); }));
  Write("a");
  EXPECT_TRUE(engine_->Flush().ok());
  EXPECT_GE(Statistic("default_level0_files"), 4u);
  EXPECT_EQ(Statistic("failed"), 0u);

  space_->bytes = kPlenty;
  ASSERT_TRUE(testing::Eventually([&] { return Statistic("default_level0_files") == 0; }));
  EXPECT_EQ(engine_->Get(ColumnFamily::kDefault, "a").value()->size(), 10u);
}

TEST_F(FullDisk, AWaitingFlushFailsAtShutdown) {
  Write("key");
  space_->bytes = 1000;
  Status flushed;
  std::thread flusher([&] { flushed = engine_->Flush(); });
  AwaitBlockedFlush();
  fail_on_no_space_ = true;
  flusher.join();
  EXPECT_EQ(flushed.code(), Code::kResourceExhausted) << flushed.ToString();
}

TEST_F(FullDisk, ClosingDoesNotWait) {
  space_->bytes = 1000;
  // Fill one memtable, which starts a flush but does not stall writes.
  for (int i = 0; i < 100; ++i) Write(std::to_string(i), 1000);
  AwaitBlockedFlush();
  engine_.reset();
}

TEST_F(FullDisk, StartFlushEventuallyMakesWritesDurable) {
  Write("key");
  engine_->StartFlush();
  ASSERT_TRUE(testing::Eventually(
      [&] { return engine_->DurableSequence() >= engine_->WrittenSequence(); }));
}

TEST_F(FullDisk, RocksDbWritesNoLogFile) {
  EXPECT_FALSE(std::ifstream(directory_.path() + "/LOG").good());
}

// An engine whose blob files hold four values each. Each character of `keys` is a key.
class BlobsOnAFullDisk : public FullDisk {
 protected:
  BlobsOnAFullDisk() {
    SeededRandom random(1);
    while (noise_.size() < kMinBlobBytes) codec::PutFixed64(&noise_, random.Next());
    engine_->AllowBlobFiles();
  }
  void Put(std::string_view keys) {
    WriteBatch batch;
    for (const char key : keys) batch.Put(ColumnFamily::kDefault, {key}, noise_ + key);
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  void DeleteRange(const std::string& begin, const std::string& end) {
    WriteBatch batch;
    batch.DeleteRange(ColumnFamily::kDefault, begin, end);
    ASSERT_TRUE(engine_->DeleteRanges(batch).ok() && engine_->Flush().ok());
  }
  bool Has(std::string_view keys) const {
    return std::ranges::all_of(keys, [this](char key) {
      return engine_->Get(ColumnFamily::kDefault, {&key, 1}).value() == noise_ + key;
    });
  }
  int CountBlobFiles() const {
    int count = 0;
    for (const auto& entry : std::filesystem::directory_iterator(directory_.path())) {
      if (entry.path().extension() == ".blob") ++count;
    }
    return count;
  }
  // Leaves two blob files that are mostly garbage, and space for an SST but not for a value.
  void FailGc() {
    for (const char* keys : {"aceg", "bdfh"}) {
      Put(keys);
      ASSERT_TRUE(engine_->Flush().ok());
    }
    ASSERT_TRUE(engine_->Compact(ColumnFamily::kDefault, {}).ok());
    space_->bytes = kReserve + kMinBlobBytes / 2;
    DeleteRange("b", "h");
    ASSERT_TRUE(testing::Eventually([&] { return WasLogged(".blob") || CountBlobFiles() <= 1; }));
    ASSERT_TRUE(WasLogged("No space")) << "the GC has used the reserve";
    EXPECT_EQ(Statistic("failed"), 0u);
    EXPECT_TRUE(Has("ah"));
  }

  std::string noise_;
};

TEST_F(BlobsOnAFullDisk, AFlushWaitsUntilItsBlobFileFits) {
  space_->bytes = (1 << 20) + kMinBlobBytes / 2;  // This is enough for the SST.
  Put("ab");
  std::thread flusher([&] { EXPECT_TRUE(engine_->Flush().ok()); });
  AwaitBlockedFlush();
  EXPECT_LT(engine_->DurableSequence(), engine_->WrittenSequence());
  EXPECT_TRUE(Has("ab"));
  EXPECT_TRUE(DeletesOrphan("/000002.blob"));  // That scan must spare the flush's incomplete file.
  space_->bytes = kPlenty;
  flusher.join();
  Reopen();
  EXPECT_EQ(CountBlobFiles(), 1);
  EXPECT_TRUE(Has("ab"));
  EXPECT_TRUE(engine_->FindDamage().empty());
}

TEST_F(BlobsOnAFullDisk, TheGcFailsBeforeUsingTheReserveAndIsRetried) {
  ASSERT_NO_FATAL_FAILURE(FailGc());
  space_->bytes = kPlenty;
  ASSERT_TRUE(testing::Eventually([&] { return CountBlobFiles() <= 1; }));
  Reopen();
  EXPECT_TRUE(Has("ah"));
  EXPECT_TRUE(engine_->FindDamage().empty());
}

TEST_F(BlobsOnAFullDisk, DeletingAllValuesFreesTheirFilesWithoutSpaceForACompaction) {
  ASSERT_NO_FATAL_FAILURE(FailGc());
  space_->bytes = kReserve - kMinBlobBytes;
  Reopen();
  EXPECT_TRUE(Has("ah"));
  DeleteRange("a", "z");
  ASSERT_TRUE(testing::Eventually([&] { return CountBlobFiles() == 0; }));
  EXPECT_EQ(Statistic("failed"), 0u);
}

TEST_F(FullDisk, FilesThatFailedCompactionsLeaveAreDeleted) {
  EXPECT_TRUE(DeletesOrphan("/000001.sst"));
  EXPECT_TRUE(DeletesOrphan("/000002.blob"));
}

TEST(RocksSpace, ReservedBlocksDoNotCountAsFreeSpace) {
  TemporaryDirectory directory;
  const auto base = std::make_shared<LimitedSpace>();
  base->bytes = ~std::uint64_t{0};
  const auto files = NewSpaceFileSystem(base, std::make_shared<RocksSpace>(0, nullptr));
  std::uint64_t free = 0;
  ASSERT_TRUE(files->GetFreeSpace(directory.path(), {}, &free, nullptr).ok());
  EXPECT_LT(free, ~std::uint64_t{0});
}

TEST(RocksSpace, ACompactionThatMayNotFitIsRetriedWithBackoff) {
  constexpr std::uint64_t kMib = 1 << 20;
  RocksSpace space(64 * kMib, nullptr);
  int job = 0;
  const auto is_tried = [&](std::uint64_t bytes, std::uint64_t free) {
    space.BeginCompaction(++job, bytes, free);
    space.AddOutput(job, "1.sst");
    space.EndCompaction(job);
    return space.ClaimOutput("1.sst") == RocksSpace::Output::kAdmitted;
  };
  // Returns how many compactions are rejected after a failure.
  const auto count_rejections = [&] {
    space.OnCompactionOutOfSpace();
    int rejected = 0;
    while (!is_tried(200 * kMib, 100 * kMib)) ++rejected;
    return rejected;
  };
  EXPECT_TRUE(is_tried(200 * kMib, 100 * kMib));
  const int first = count_rejections();
  EXPECT_GT(first, 0);
  EXPECT_GT(count_rejections(), first);
  EXPECT_GT(count_rejections(), first);

  space.OnCompactionOutOfSpace();
  EXPECT_FALSE(is_tried(200 * kMib, 100 * kMib));
  EXPECT_TRUE(is_tried(36 * kMib, 100 * kMib)) << "it is certain to fit";
  EXPECT_FALSE(is_tried(200 * kMib, 100 * kMib));
  EXPECT_TRUE(is_tried(200 * kMib, 150 * kMib)) << "there is more space than before";
  space.OnCompactionOutOfSpace();
  space.OnTombstonesFlushed();
  EXPECT_TRUE(is_tried(200 * kMib, 100 * kMib));
  EXPECT_EQ(count_rejections(), first);
  EXPECT_EQ(space.ClaimOutput("of a flush"), RocksSpace::Output::kNone);
}

TEST(RocksSpace, AnExceededQuotaCountsAsNoSpace) {
  using rocksdb::IOStatus;
  const IOStatus quota = IOStatus::IOError("While appending to file: f", std::strerror(EDQUOT));
  EXPECT_TRUE(AsNoSpace(quota).IsNoSpace());
  EXPECT_FALSE(AsNoSpace(IOStatus::IOError("f", std::strerror(EIO))).IsNoSpace());
  EXPECT_TRUE(AsNoSpace(IOStatus::OK()).ok());
  EXPECT_EQ(FromRocks(quota, "kv").code(), Code::kResourceExhausted);
}

TEST(RocksOrphans, OnlyUnreferencedSstsAreDeleted) {
  TemporaryDirectory directory;
  EXPECT_FALSE(RemoveOrphanedSsts(directory.path() + "/none").ok());
  auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  WriteBatch batch;
  batch.Put(ColumnFamily::kWrite, "key", "value");
  ASSERT_TRUE(engine->Write(batch).ok());
  ASSERT_TRUE(engine->Flush().ok());
  engine.reset();
  EXPECT_EQ(RemoveOrphanedSsts(directory.path()).value(), 0u);

  const std::string orphan = directory.path() + "/000001.sst";
  std::ofstream(orphan) << "torn";
  EXPECT_EQ(RemoveOrphanedSsts(directory.path()).value(), 4u);
  EXPECT_FALSE(std::ifstream(orphan).good());
  engine = OpenRocksEngine({.directory = directory.path()}).value();
  EXPECT_EQ(engine->Get(ColumnFamily::kWrite, "key").value(), "value");
}

TEST(RocksLog, ForwardsWarningsAndErrorsWithoutRepeats) {
  testing::CapturingSink lines;
  Logger logger(lines, LogLevel::kInfo);
  const auto log = NewRocksLog(&logger);
  for (int i = 0; i < 2; ++i) {
    rocksdb::Info(log, "[%s:1] flushed", "/db/flush_job.cc");
    rocksdb::Warn(log, "[%s:2] [default] stalls %d\n", "/db/column_family.cc", i);
    rocksdb::Error(log, "fails %s", std::string(5000, 'x').c_str());
    rocksdb::Warn(log, "Compaction error: %s", "No space left on device");
    rocksdb::Error(log, "waiting after %s", "No space left on device");
  }
  const std::vector<std::string> logged = lines.lines();
  ASSERT_EQ(logged.size(), 3u);
  EXPECT_EQ(logged[2], "WARN RocksDB: Compaction error: No space left on device");
  EXPECT_EQ(logged[0], "WARN RocksDB: [default] stalls 0");
  EXPECT_THAT(logged[1], HasSubstr("ERROR RocksDB: fails xxx"));

  logger.SetLevel(LogLevel::kDebug);
  rocksdb::Info(log, "flushed");
  EXPECT_THAT(lines.lines(), Contains("DEBUG RocksDB: flushed"));
  rocksdb::Error(NewRocksLog(nullptr), "unheard");
}

}  // namespace
}  // namespace rutile::engine
