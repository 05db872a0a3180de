// Disks that are full, for everybody or for compactions, and what the engine says of it.

#include "engine/rocks/rocks_space.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <atomic>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <thread>

#include "engine/rocks/damage/rocks_orphans.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/rocks/rocks_log.h"
#include "engine/rocks/rocks_status.h"
#include "engine/testing/engines.h"

namespace rutile::engine {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using testing::TemporaryDirectory;

constexpr std::uint64_t kPlenty = std::uint64_t{1} << 40;

// What is logged, as "WARN message".
class Lines final : public LogSink {
 public:
  void Write(LogLevel level, std::string_view /*file*/, int /*line*/, std::string_view message,
             std::initializer_list<LogField> /*fields*/) override {
    MutexLock lock(mutex_);
    lines_.push_back(std::string(ToString(level)) + " " + std::string(message));
  }
  std::vector<std::string> lines() const {
    MutexLock lock(mutex_);
    return lines_;
  }

 private:
  mutable Mutex mutex_;
  std::vector<std::string> lines_ GUARDED_BY(mutex_);
};

// A file system that has as much space as it is told.
class LimitedSpace final : public rocksdb::FileSystemWrapper {
 public:
  LimitedSpace() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "LimitedSpace"; }
  rocksdb::IOStatus GetFreeSpace(const std::string&, const rocksdb::IOOptions&, std::uint64_t* free,
                                 rocksdb::IODebugContext*) override {
    ++asked;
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
  std::atomic<int> asked{0};
  std::atomic<bool> may_write{true}, may_read{true};  // Else there is no descriptor for it.

 private:
  rocksdb::IOStatus NoDescriptor() {
    ++asked;
    return rocksdb::IOStatus::IOError("While open a file", std::strerror(EMFILE));
  }
};

class FullDisk : public ::testing::Test {
 protected:
  FullDisk() {
    engine_ = OpenRocksEngine({.directory = directory_.path(),
                               .write_buffer_bytes = 64 << 10,
                               .kept_free_bytes = 2 << 20,
                               .hurry = &hurry_,
                               .logger = &logger_,
                               .env = env_.get()})
                  .value();
  }
  void Write(const std::string& key, std::size_t bytes = 10) {
    WriteBatch batch;
    batch.Put(Family::kDefault, key, std::string(bytes, 'v'));
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  // Returns once a flush has met the lack of space.
  void AwaitWaiting() const {
    const int before = space_->asked;
    while (space_->asked < before + 2) std::this_thread::yield();
  }
  bool SaidThat(const std::string& text) const {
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
  std::atomic<bool> hurry_ = false;
  Lines lines_;
  Logger logger_{lines_, LogLevel::kInfo};
  std::unique_ptr<KvEngine> engine_;
};

TEST_F(FullDisk, AFlushWaitsForRoomAndThenSucceeds) {
  Write("key");
  space_->bytes = 1000;
  Status flushed(Code::kInternal, "not yet");
  std::thread flusher([&] { flushed = engine_->Flush(); });
  AwaitWaiting();
  EXPECT_LT(engine_->DurableSequence(), engine_->WrittenSequence());
  Write("key");  // Nothing has failed.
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
    AwaitWaiting();
    *may = true;
    flusher.join();
    EXPECT_TRUE(flushed.ok()) << flushed.ToString();
  }
  EXPECT_EQ(engine_->DurableSequence(), engine_->WrittenSequence());
}

TEST_F(FullDisk, ACompactionWithoutDescriptorsCostsNothing) {
  for (int i = 0; i < 2; ++i) {
    Write("a", 1000);
    ASSERT_TRUE(engine_->Flush().ok());
  }
  space_->may_write = false;
  EXPECT_FALSE(engine_->Compact(Family::kDefault, {}).ok());
  space_->may_write = true;
  Write("a");
  EXPECT_TRUE(engine_->Flush().ok());
  EXPECT_TRUE(engine_->Compact(Family::kDefault, {}).ok());
}

TEST_F(FullDisk, ACompactionFailsBeforeItTakesTheLastAndIsTriedAgain) {
  space_->bytes = (1 << 20) + (1 << 19);  // Enough for flushes.
  for (int i = 0; i < 5; ++i) {
    Write("a", 1000);
    Write("z", 1000);
    ASSERT_TRUE(engine_->Flush().ok());
  }
  while (!SaidThat("No space")) std::this_thread::yield();
  Write("a");
  EXPECT_TRUE(engine_->Flush().ok());
  EXPECT_GE(Statistic("default_level0_files"), 4u);
  EXPECT_EQ(Statistic("failed"), 0u);

  space_->bytes = kPlenty;
  while (Statistic("default_level0_files") > 0) std::this_thread::yield();
  EXPECT_EQ(engine_->Get(Family::kDefault, "a").value()->size(), 10u);
}

TEST_F(FullDisk, AFlushThatWaitsEndsWithTheProcess) {
  Write("key");
  space_->bytes = 1000;
  Status flushed;
  std::thread flusher([&] { flushed = engine_->Flush(); });
  AwaitWaiting();
  hurry_ = true;
  flusher.join();
  EXPECT_EQ(flushed.code(), Code::kResourceExhausted) << flushed.ToString();
}

TEST_F(FullDisk, ClosingDoesNotWait) {
  space_->bytes = 1000;
  for (int i = 0; i < 100; ++i) Write(std::to_string(i), 1000);  // A buffer; too few to wait.
  AwaitWaiting();
  engine_.reset();
}

TEST_F(FullDisk, AFlushThatIsOnlyBegunMakesDurableToo) {
  Write("key");
  engine_->StartFlush();
  while (engine_->DurableSequence() < engine_->WrittenSequence()) std::this_thread::yield();
}

TEST_F(FullDisk, RocksWritesNoLogOfItsOwn) {
  EXPECT_FALSE(std::ifstream(directory_.path() + "/LOG").good());
}

TEST(RocksSpace, WhatTheSystemKeepsForItselfIsNotFree) {
  TemporaryDirectory directory;
  const auto base = std::make_shared<LimitedSpace>();
  base->bytes = ~std::uint64_t{0};
  const auto files = NewSpaceFileSystem(base, std::make_shared<RocksSpace>(0, nullptr));
  std::uint64_t free = 0;
  ASSERT_TRUE(files->GetFreeSpace(directory.path(), {}, &free, nullptr).ok());
  EXPECT_LT(free, ~std::uint64_t{0});
}

TEST(RocksSpace, ACompactionThatNeedNotFitIsTriedEverMoreSeldom) {
  constexpr std::uint64_t kMib = 1 << 20;
  RocksSpace space(64 * kMib, nullptr);
  int job = 0;
  const auto is_tried = [&](std::uint64_t bytes, std::uint64_t free) {
    space.BeginCompaction(++job, bytes, free);
    space.AddOutput(job, "1.sst");
    space.EndCompaction(job);
    return space.TakeOutput("1.sst") == RocksSpace::Output::kAdmitted;
  };
  // How many are refused after a failure.
  const auto refusals = [&] {
    space.OnTooLittle();
    int refused = 0;
    while (!is_tried(200 * kMib, 100 * kMib)) ++refused;
    return refused;
  };
  EXPECT_TRUE(is_tried(200 * kMib, 100 * kMib));
  const int first = refusals();
  EXPECT_GT(first, 0);
  EXPECT_GT(refusals(), first);
  EXPECT_GT(refusals(), first);

  space.OnTooLittle();
  EXPECT_FALSE(is_tried(200 * kMib, 100 * kMib));
  EXPECT_TRUE(is_tried(36 * kMib, 100 * kMib)) << "it fits for certain";
  EXPECT_FALSE(is_tried(200 * kMib, 100 * kMib));
  EXPECT_TRUE(is_tried(200 * kMib, 150 * kMib)) << "there is more space than before";
  space.OnTooLittle();
  space.OnDeletions();
  EXPECT_TRUE(is_tried(200 * kMib, 100 * kMib));
  EXPECT_EQ(refusals(), first);
  EXPECT_EQ(space.TakeOutput("of a flush"), RocksSpace::Output::kNone);
}

TEST(RocksSpace, AUsedUpQuotaIsLackOfSpace) {
  using rocksdb::IOStatus;
  const IOStatus quota = IOStatus::IOError("While appending to file: f", std::strerror(EDQUOT));
  EXPECT_TRUE(AsNoSpace(quota).IsNoSpace());
  EXPECT_FALSE(AsNoSpace(IOStatus::IOError("f", std::strerror(EIO))).IsNoSpace());
  EXPECT_TRUE(AsNoSpace(IOStatus::OK()).ok());
  EXPECT_EQ(FromRocks(quota, "kv").code(), Code::kResourceExhausted);
}

TEST(RocksOrphans, OnlyTablesThatNobodyKnowsGo) {
  TemporaryDirectory directory;
  EXPECT_FALSE(RemoveOrphanedTables(directory.path() + "/none").ok());
  auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  WriteBatch batch;
  batch.Put(Family::kWrite, "key", "value");
  ASSERT_TRUE(engine->Write(batch).ok());
  ASSERT_TRUE(engine->Flush().ok());
  engine.reset();
  EXPECT_EQ(RemoveOrphanedTables(directory.path()).value(), 0u);

  const std::string orphan = directory.path() + "/000001.sst";
  std::ofstream(orphan) << "torn";
  EXPECT_EQ(RemoveOrphanedTables(directory.path()).value(), 4u);
  EXPECT_FALSE(std::ifstream(orphan).good());
  engine = OpenRocksEngine({.directory = directory.path()}).value();
  EXPECT_EQ(engine->Get(Family::kWrite, "key").value(), "value");
}

TEST(RocksLog, SaysWhatAnOperatorNeedsAndNothingTwice) {
  Lines lines;
  Logger logger(lines, LogLevel::kInfo);
  const auto log = NewRocksLog(&logger);
  for (int i = 0; i < 2; ++i) {
    rocksdb::Info(log, "[%s:1] flushed", "/db/flush_job.cc");
    rocksdb::Warn(log, "[%s:2] [default] stalls %d\n", "/db/column_family.cc", i);
    rocksdb::Error(log, "fails %s", std::string(5000, 'x').c_str());
    rocksdb::Warn(log, "Compaction error: %s", "No space left on device");
    rocksdb::Error(log, "waiting after %s", "No space left on device");
  }
  const std::vector<std::string> said = lines.lines();
  ASSERT_EQ(said.size(), 3u);
  EXPECT_EQ(said[2], "WARN RocksDB: Compaction error: No space left on device");
  EXPECT_EQ(said[0], "WARN RocksDB: [default] stalls 0");
  EXPECT_THAT(said[1], HasSubstr("ERROR RocksDB: fails xxx"));

  logger.SetLevel(LogLevel::kDebug);
  rocksdb::Info(log, "flushed");
  EXPECT_THAT(lines.lines(), Contains("DEBUG RocksDB: flushed"));
  rocksdb::Error(NewRocksLog(nullptr), "unheard");
}

}  // namespace
}  // namespace rutile::engine
