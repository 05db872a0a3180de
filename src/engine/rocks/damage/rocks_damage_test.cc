// Tests damaged SSTs, including those of earlier Rutile versions, which wrote range tombstones. A
// read must be correct or fail; it must never omit keys silently.

#include <gtest/gtest.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/table_properties.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <map>
#include <thread>

#include "engine/rocks/rocks_compat.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/rocks/rocks_testing.h"
#include "engine/testing/engines.h"
#include "engine/testing/model.h"

namespace rutile::engine {
namespace {

using testing::Dump;
using testing::FromEnvironment;
using testing::Model;
using testing::TemporaryDirectory;

std::string KeyOf(int i) { return "key" + std::to_string(10'000 + i); }

// A database as earlier versions wrote it, with SSTs on two levels and a range tombstone that
// covers keys in both.
class LegacyDatabase {
 public:
  explicit LegacyDatabase(const std::string& directory) {
    rocksdb::Options options;
    options.create_if_missing = options.create_missing_column_families = true;
    options.compression = rocksdb::kNoCompression;
    options.disable_auto_compactions = true;
    std::vector<rocksdb::ColumnFamilyDescriptor> families;
    for (const ColumnFamily family : kAllColumnFamilies) {
      families.emplace_back(std::string(ToString(family)), options);
    }
    Check(rocksdb::DB::Open(options, directory, families, &handles_, OutPtr(db_)));
  }
  ~LegacyDatabase() {
    for (rocksdb::ColumnFamilyHandle* handle : handles_) {
      Check(db_->DestroyColumnFamilyHandle(handle));
    }
  }
  LegacyDatabase(const LegacyDatabase&) = delete;
  LegacyDatabase& operator=(const LegacyDatabase&) = delete;

  // Fills the database and returns its expected contents.
  Model Fill() {
    for (int i = 0; i < 600; ++i) {
      Put(KeyOf(i), std::string(100, 'a'));
      if (i % 100 != 99) continue;
      const std::string from = KeyOf(i - 99), to = KeyOf(i);  // These keys get their own SST.
      const rocksdb::Slice lower(from), upper(to);
      Check(db_->CompactRange({}, handles_[0], &lower, &upper));
    }
    for (int i = 0; i < 600; i += 40) Put(KeyOf(i), "newer");
    Check(db_->DeleteRange({}, handles_[0], KeyOf(200), KeyOf(300)));
    for (auto it = model_.of(ColumnFamily::kDefault).lower_bound(KeyOf(200));
         it->first < KeyOf(300);) {
      it = model_.of(ColumnFamily::kDefault).erase(it);
    }
    Check(db_->Flush({}, handles_[0]));
    return model_;
  }

  std::uint64_t RangeDeletions() {
    rocksdb::TablePropertiesCollection tables;
    Check(db_->GetPropertiesOfAllTables(handles_[0], &tables));
    std::uint64_t found = 0;
    for (const auto& [file, properties] : tables) found += properties->num_range_deletions;
    return found;
  }

 private:
  static void Check(const rocksdb::Status& status) { RUTILE_CHECK(status.ok(), status.ToString()); }
  void Put(const std::string& key, const std::string& value) {
    Check(db_->Put({}, handles_[0], key, value));
    model_.of(ColumnFamily::kDefault)[key] = value;
  }

  std::unique_ptr<rocksdb::DB> db_;
  std::vector<rocksdb::ColumnFamilyHandle*> handles_;
  Model model_;
};

// Reads the default column family with scans in both directions and with point lookups, and
// compares the results with the model.
struct ReadCheck {
  ReadCheck(const KvEngine& engine, const Model& model) {
    const auto& expected = model.of(ColumnFamily::kDefault);
    const auto snapshot = engine.GetSnapshot();
    for (const bool forward : {true, false}) {
      std::map<std::string, std::string> seen;
      const auto iterator = snapshot->NewIterator(ColumnFamily::kDefault, {});
      for (forward ? iterator->Seek("") : iterator->SeekBefore(""); iterator->Valid();
           forward ? iterator->Next() : iterator->Prev()) {
        seen.emplace(iterator->key(), iterator->value());
      }
      if (!iterator->status().ok()) {
        has_failed = true;
      } else if (seen != expected) {
        wrong += std::to_string(seen.size()) + " keys " + (forward ? "forward" : "back") +
                 ", not " + std::to_string(expected.size()) + "; ";
      }
    }
    for (const int i : {0, 40, 199, 200, 299, 300, 599}) {
      const auto value = engine.Get(ColumnFamily::kDefault, KeyOf(i));
      const auto at = expected.find(KeyOf(i));
      const auto right =
          at == expected.end() ? std::optional<std::string>() : std::optional(at->second);
      has_failed = has_failed || !value.ok();
      if (value.ok() && value.value() != right) wrong += "get " + KeyOf(i) + "; ";
    }
  }

  std::string wrong;  // Describes the reads that succeeded with a wrong result.
  bool has_failed = false;
};

std::vector<std::filesystem::path> ListSstFiles(const std::string& directory) {
  std::vector<std::filesystem::path> files;
  for (const auto& entry : std::filesystem::directory_iterator(directory)) {
    if (entry.path().extension() == ".sst") files.push_back(entry.path());
  }
  std::sort(files.begin(), files.end());
  return files;
}

void FlipByte(const std::filesystem::path& path, std::uintmax_t at) {
  std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
  file.seekg(static_cast<std::streamoff>(at));
  const auto byte = static_cast<char>(file.get() ^ 0x41);
  file.seekp(static_cast<std::streamoff>(at));
  file.put(byte);
}

void DropWhenIdle(KvEngine& engine, const Damage& sst) {
  Status status = engine.DropDamaged(sst);
  while (status.code() == Code::kUnavailable) status = engine.DropDamaged(sst);
  ASSERT_TRUE(status.ok()) << status.ToString();
}

// RUTILE_DAMAGE_STEP=1 flips every byte, which takes half an hour on a RAM disk (TMPDIR=/dev/shm).
TEST(RocksDamage, AFlippedByteNeverHidesKeys) {
  TemporaryDirectory legacy;
  const Model model = LegacyDatabase(legacy.path()).Fill();
  const std::uintmax_t step = FromEnvironment("RUTILE_DAMAGE_STEP", 1999);
  // RocksDB pauses for a second after a compaction that fails.
  const std::string overrides = step < 100 ? "disable_auto_compactions=true" : "";
  std::uintmax_t at = 0;
  int failures = 0;
  for (const auto& file : ListSstFiles(legacy.path())) {
    const std::uintmax_t size = std::filesystem::file_size(file);
    for (; at < size; at += step) {
      TemporaryDirectory damaged;
      std::filesystem::copy(legacy.path(), damaged.path());
      FlipByte(std::filesystem::path(damaged.path()) / file.filename(), at);
      const auto engine = OpenRocksEngine({.directory = damaged.path(), .overrides = overrides});
      ASSERT_TRUE(engine.ok()) << engine.status().ToString();
      const ReadCheck check(*engine.value(), model);
      EXPECT_EQ(check.wrong, "") << file.filename() << ", byte " << at;
      failures += check.has_failed ? 1 : 0;
    }
    at -= size;
  }
  EXPECT_GT(failures, 5);
}

// A file system that fails one read, as a transient disk error or a lack of descriptors would.
class FailsOnce final : public rocksdb::FileSystemWrapper {
 public:
  FailsOnce() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "FailsOnce"; }
  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = FileSystemWrapper::NewRandomAccessFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<File>(std::move(*file), reads_left);
    return status;
  }

  std::atomic<int> reads_left = 0;  // Counts down to the read that fails; 0 disables the fault.

 private:
  class File final : public rocksdb::FSRandomAccessFileOwnerWrapper {
   public:
    File(std::unique_ptr<rocksdb::FSRandomAccessFile> file, std::atomic<int>& reads_left)
        : FSRandomAccessFileOwnerWrapper(std::move(file)), reads_left_(reads_left) {}
    rocksdb::IOStatus Read(std::uint64_t offset, std::size_t size,
                           const rocksdb::IOOptions& options, rocksdb::Slice* result, char* scratch,
                           rocksdb::IODebugContext* debug) const override {
      if (reads_left_ > 0 && --reads_left_ == 0) return rocksdb::IOStatus::IOError("once");
      return FSRandomAccessFileOwnerWrapper::Read(offset, size, options, result, scratch, debug);
    }

   private:
    std::atomic<int>& reads_left_;
  };
};

TEST(RocksDamage, ATransientReadErrorNeverHidesKeys) {
  TemporaryDirectory legacy;
  const Model model = LegacyDatabase(legacy.path()).Fill();
  int failures = 0;
  for (int reads = 1; reads <= 40; ++reads) {
    TemporaryDirectory directory;
    std::filesystem::copy(legacy.path(), directory.path());
    const auto files = std::make_shared<FailsOnce>();
    const std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(files);
    const auto engine = OpenRocksEngine({.directory = directory.path(), .env = env.get()}).value();
    files->reads_left = reads;
    const ReadCheck check(*engine, model);
    EXPECT_EQ(check.wrong, "") << "read " << reads;
    failures += check.has_failed ? 1 : 0;
  }
  EXPECT_GT(failures, 0);
}

// A database with one damaged SST. It is in level 0 if the parameter is false, and in a lower level
// otherwise.
class OneDamagedSst : public ::testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    {
      const auto engine = OpenRocksEngine({.directory = directory_.path()}).value();
      for (const int from : {0, 200, 400}) {
        WriteBatch batch;
        for (int i = from; i < from + 200; ++i) {
          batch.Put(ColumnFamily::kDefault, KeyOf(i), std::string(100, 'a'));
        }
        batch.Put(ColumnFamily::kMeta, "position", std::to_string(from));
        ASSERT_TRUE(engine->Write(batch).ok());
        ASSERT_TRUE(engine->Flush().ok());
      }
      if (GetParam()) {
        ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
      }
    }
    // The largest SSTs belong to kDefault.
    std::vector<std::filesystem::path> files = ListSstFiles(directory_.path());
    std::stable_sort(files.begin(), files.end(), [](const auto& a, const auto& b) {
      return std::filesystem::file_size(a) > std::filesystem::file_size(b);
    });
    FlipByte(files.front(), 100);
    files_ = files.size();
    engine_ = OpenRocksEngine({.directory = directory_.path()}).value();
  }

  bool ReadsAll() const {
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(ColumnFamily::kDefault, {});
    iterator->Seek("");
    while (iterator->Valid()) iterator->Next();
    return iterator->status().ok();
  }

  TemporaryDirectory directory_;
  std::size_t files_ = 0;
  std::unique_ptr<KvEngine> engine_;
};

TEST_P(OneDamagedSst, IsFoundByTheScrubber) {
  std::vector<Damage> found;
  for (std::size_t i = 0; i < files_ && found.empty(); ++i) found = engine_->FindDamage();
  ASSERT_EQ(found.size(), 1u);
  EXPECT_EQ(found[0].family, ColumnFamily::kDefault);
  EXPECT_NE(found[0].what.find(".sst"), std::string::npos) << found[0].what;
  EXPECT_EQ(engine_->FindDamage().size(), 1u) << "still there";
}

TEST_P(OneDamagedSst, IsFoundImmediatelyAfterAFailedRead) {
  ASSERT_FALSE(ReadsAll());
  const std::vector<Damage> found = engine_->FindDamage();
  ASSERT_EQ(found.size(), 1u);
  EXPECT_LE(found[0].first, KeyOf(400));
}

TEST_P(OneDamagedSst, DoesNotStopTheEngine) {
  EXPECT_FALSE(engine_->Compact(ColumnFamily::kDefault, {}).ok());
  EXPECT_EQ(engine_->FindDamage().size(), 1u);
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, "new", "value");
  EXPECT_TRUE(engine_->Write(batch).ok());
  EXPECT_TRUE(engine_->Flush().ok());
  EXPECT_EQ(engine_->Get(ColumnFamily::kDefault, "new").value(), "value");
  WriteBatch range;
  range.DeleteRange(ColumnFamily::kDefault, "", "");
  EXPECT_EQ(engine_->Write(range).code(), Code::kCorruption);
  EXPECT_TRUE(engine_->Write(batch).ok()) << "a failed read must not count as a failed write";
}

TEST_P(OneDamagedSst, CanBeDroppedAndItsRangeDiscarded) {
  ASSERT_FALSE(ReadsAll());
  const std::vector<Damage> found = engine_->FindDamage();
  ASSERT_EQ(found.size(), 1u);
  DropWhenIdle(*engine_, found[0]);
  EXPECT_FALSE(ReadsAll()) << "its range is lost";
  ASSERT_TRUE(engine_->Discard(ColumnFamily::kDefault, "", "").ok());
  EXPECT_EQ(engine_->FindDamage().size(), 0u);
  EXPECT_TRUE(ReadsAll());
  EXPECT_FALSE(engine_->Get(ColumnFamily::kDefault, KeyOf(1)).value());
  EXPECT_EQ(engine_->Get(ColumnFamily::kMeta, "position").value(), "400");
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, KeyOf(1), "new");
  EXPECT_TRUE(engine_->Write(batch).ok());
  EXPECT_TRUE(engine_->Flush().ok());
  EXPECT_TRUE(engine_->Compact(ColumnFamily::kDefault, {}).ok());
  EXPECT_EQ(engine_->Get(ColumnFamily::kDefault, KeyOf(1)).value(), "new");
}

INSTANTIATE_TEST_SUITE_P(Levels, OneDamagedSst, ::testing::Bool());

// Writes and flushes `batch`, which must change only one column family, and returns the new SST.
std::filesystem::path FlushAsSst(KvEngine& engine, const std::string& directory,
                                 const WriteBatch& batch) {
  RUTILE_CHECK(engine.Write(batch).ok() && engine.Flush().ok());
  return ListSstFiles(directory).back();
}

WriteBatch PutsOf(ColumnFamily family, int from, int to, const std::string& value) {
  WriteBatch batch;
  for (int i = from; i < to; ++i) batch.Put(family, KeyOf(i), value);
  return batch;
}

// The SST is in level 0 between an older and a newer one, and above data in the last level. The
// flipped bytes are spread over its data blocks, filter, index, properties and footer.
TEST(RocksDamage, AnSstThatFailsReadsIsFoundAndCanBeDropped) {
  TemporaryDirectory intact;
  std::filesystem::path sst;
  {
    const auto engine = OpenRocksEngine({.directory = intact.path()}).value();
    FlushAsSst(*engine, intact.path(), PutsOf(ColumnFamily::kDefault, 0, 600, "oldest"));
    ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
    FlushAsSst(*engine, intact.path(), PutsOf(ColumnFamily::kDefault, 0, 600, "older"));
    sst = FlushAsSst(*engine, intact.path(), PutsOf(ColumnFamily::kDefault, 200, 400, "damaged"));
    FlushAsSst(*engine, intact.path(), PutsOf(ColumnFamily::kDefault, 300, 500, "newer"));
  }
  const std::uintmax_t size = std::filesystem::file_size(sst);
  int dropped = 0;
  for (std::uintmax_t back = 1; back < size; back += FromEnvironment("RUTILE_DAMAGE_STEP", 149)) {
    SCOPED_TRACE("byte " + std::to_string(size - back) + " of " + std::to_string(size));
    TemporaryDirectory directory;
    std::filesystem::copy(intact.path(), directory.path());
    FlipByte(directory.path() / sst.filename(), size - back);
    const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
    for (const Damage& found : engine->FindDamage()) {
      ++dropped;
      DropWhenIdle(*engine, found);
      EXPECT_EQ(engine->Get(ColumnFamily::kDefault, found.Ranges()[0].lower).status().code(),
                Code::kCorruption);
      ASSERT_TRUE(engine->Discard(ColumnFamily::kDefault, KeyOf(200), KeyOf(300)).ok());
      ASSERT_TRUE(engine->Discard(ColumnFamily::kDefault, KeyOf(300), KeyOf(400)).ok());
    }
    ASSERT_TRUE(engine->Get(ColumnFamily::kDefault, KeyOf(250)).ok());
    ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
    EXPECT_TRUE(engine->LostRanges().empty());
    EXPECT_EQ(engine->Get(ColumnFamily::kDefault, KeyOf(199)).value(), "older");
    EXPECT_EQ(engine->Get(ColumnFamily::kDefault, KeyOf(400)).value(), "newer");
  }
  EXPECT_GT(dropped, 10);
}

// The SST has two bad blocks and an index of several partitions, and hides older values.
TEST_P(OneDamagedSst, LosesOnlyItsBadBlocks) {
  constexpr int kKeys = 20'000;
  const std::string value(200, 'n');
  const TemporaryDirectory directory;
  auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  FlushAsSst(*engine, directory.path(), PutsOf(ColumnFamily::kDefault, 0, kKeys, "older"));
  ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
  FlushAsSst(*engine, directory.path(), PutsOf(ColumnFamily::kDefault, 0, kKeys, value));
  ASSERT_TRUE(!GetParam() || engine->Compact(ColumnFamily::kDefault, {}).ok());
  engine = nullptr;
  const std::filesystem::path sst = ListSstFiles(directory.path()).back();
  FlipByte(sst, std::filesystem::file_size(sst) / 8);
  FlipByte(sst, std::filesystem::file_size(sst) / 2);
  engine = OpenRocksEngine({.directory = directory.path()}).value();
  const std::vector<Damage> found = engine->FindDamage();
  ASSERT_EQ(found.size(), 1U);
  ASSERT_EQ(found[0].blocks.size(), 2U);
  DropWhenIdle(*engine, found[0]);
  EXPECT_TRUE(engine->FindDamage().empty());
  ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
  int lost = 0;
  for (int i = 0; i < kKeys; ++i) {
    const auto read = engine->Get(ColumnFamily::kDefault, KeyOf(i));
    lost += read.ok() ? 0 : 1;
    ASSERT_TRUE(!read.ok() || read.value() == value) << i;
  }
  EXPECT_GT(lost, 40);
  EXPECT_LT(lost, 100);
}

class DamagedMeta : public ::testing::Test, public LogSink {
 protected:
  void SetUp() override {
    Open();
    sst_ = FlushAsSst(*engine_, directory_.path(), PutsOf(ColumnFamily::kMeta, 0, 100, "position"));
    copy_ = std::filesystem::path(sst_).replace_extension(".copy");
  }
  void Open() {
    engine_ = OpenRocksEngine({.directory = directory_.path(), .logger = &logger_}).value();
  }
  void Write(LogLevel /*level*/, std::string_view /*file*/, int /*line*/, std::string_view message,
             std::initializer_list<LogField> /*fields*/) override {
    if (message.starts_with("damaged data")) ++damage_warnings_;
  }
  void ExpectIntact() {
    EXPECT_EQ(engine_->Get(ColumnFamily::kMeta, KeyOf(1)).value(), "position");
    EXPECT_TRUE(engine_->FindDamage().empty());
  }

  TemporaryDirectory directory_;
  std::atomic<int> damage_warnings_ = 0;
  Logger logger_{*this, LogLevel::kWarn};
  std::unique_ptr<KvEngine> engine_;
  std::filesystem::path sst_;
  std::filesystem::path copy_;
};

TEST_F(DamagedMeta, IsRestoredForTheReadThatMeetsIt) {
  FlipByte(sst_, 10);
  ExpectIntact();
}

TEST_F(DamagedMeta, IsRestoredAtStart) {
  engine_ = nullptr;
  FlipByte(sst_, std::filesystem::file_size(sst_) - 1);
  Open();
  ExpectIntact();
  engine_ = nullptr;
  std::filesystem::remove(sst_);
  Open();
  ExpectIntact();
  EXPECT_EQ(damage_warnings_, 2);
}

TEST_F(DamagedMeta, ACopyThatOutlivedItsSstIsNotDamage) {
  const std::filesystem::path saved = std::filesystem::path(copy_).replace_extension(".saved");
  std::filesystem::copy_file(copy_, saved);
  ASSERT_TRUE(engine_->Write(PutsOf(ColumnFamily::kMeta, 0, 100, "position")).ok());
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kMeta, {}).ok());
  engine_ = nullptr;
  ASSERT_FALSE(std::filesystem::exists(sst_));
  std::filesystem::rename(saved, copy_);
  Open();
  ExpectIntact();
  EXPECT_EQ(damage_warnings_, 0);
}

TEST_F(DamagedMeta, TheScrubberRepairsEitherFileFromTheOther) {
  for (const std::filesystem::path& file : {copy_, sst_, copy_, sst_}) {
    FlipByte(file, 10);
    EXPECT_TRUE(engine_->FindDamage().empty());
  }
  ExpectIntact();
}

TEST_F(DamagedMeta, IsReportedIfItsCopyIsDamagedToo) {
  FlipByte(sst_, 10);
  FlipByte(copy_, 10);
  EXPECT_EQ(engine_->Get(ColumnFamily::kMeta, KeyOf(1)).status().code(), Code::kCorruption);
  EXPECT_EQ(engine_->FindDamage().size(), 1u);
}

TEST_F(DamagedMeta, ACopyIsDeletedWithItsSst) {
  ASSERT_TRUE(std::filesystem::exists(copy_));
  ASSERT_TRUE(engine_->Write(PutsOf(ColumnFamily::kMeta, 0, 100, "position")).ok());
  ASSERT_TRUE(engine_->Compact(ColumnFamily::kMeta, {}).ok());
  engine_ = nullptr;
  Open();
  EXPECT_FALSE(std::filesystem::exists(copy_));
  EXPECT_TRUE(
      std::filesystem::exists(ListSstFiles(directory_.path()).back().replace_extension(".copy")));
}

// RocksDB lets a compaction pick a level 0 file that is being deleted, and then rejects all writes.
// Dropping files must not trigger this.
TEST(RocksDamage, FilesCanBeDroppedWhileCompactionsPickInputs) {
  TemporaryDirectory directory;
  const auto engine = OpenRocksEngine({.directory = directory.path(),
                                       .overrides = "level0_file_num_compaction_trigger=2"})
                          .value();
  std::atomic<bool> is_over = false;
  std::thread dropper([&] {
    for (int i = 0; !is_over; ++i) {
      const Status status = i % 2 == 0 ? engine->DropFiles(ColumnFamily::kDefault, "", "")
                                       : engine->Discard(ColumnFamily::kDefault, "", "");
      ASSERT_TRUE(status.ok()) << status.ToString();
    }
  });
  Status status;
  for (int i = 0; i < 200 && status.ok(); ++i) {
    WriteBatch batch;
    batch.Put(ColumnFamily::kDefault, "key", "value");
    status = engine->Write(batch);
    if (status.ok()) status = engine->Flush();
  }
  is_over = true;
  dropper.join();
  EXPECT_TRUE(status.ok()) << status.ToString();
}

TEST(RocksRangeTombstones, AreHonoredAndThenRemoved) {
  TemporaryDirectory directory;
  const Model model = LegacyDatabase(directory.path()).Fill();
  ASSERT_GT(LegacyDatabase(directory.path()).RangeDeletions(), 0u);
  {
    const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
    EXPECT_EQ(ReadCheck(*engine, model).wrong, "");
    const auto may_have_some = [&] {
      for (const auto& [name, number] : engine->Statistics()) {
        if (name == "may_have_range_deletions") return number != 0;
      }
      return true;
    };
    ASSERT_TRUE(testing::Eventually([&] { return !may_have_some(); }));
    EXPECT_EQ(ReadCheck(*engine, model).wrong, "");
  }
  EXPECT_EQ(LegacyDatabase(directory.path()).RangeDeletions(), 0u);
}

}  // namespace
}  // namespace rutile::engine
