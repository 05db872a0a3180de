#include "engine/rocks/blob/rocks_blobs.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <rocksdb/table_properties.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "base/random.h"
#include "codec/integers.h"
#include "engine/read_meter.h"
#include "engine/rocks/damage/rocks_damage.h"
#include "engine/rocks/damage/rocks_orphans.h"
#include "engine/rocks/rocks_compat.h"
#include "engine/rocks/rocks_testing.h"
#include "engine/rocks/rocks_value_sizes.h"
#include "engine/testing/engines.h"
#include "env/posix/posix_files.h"

namespace rutile::engine {
namespace {

// An engine whose blob files hold four values each. The parameter says whether it is encrypted.
class Blobs : public ::testing::TestWithParam<bool> {
 protected:
  static constexpr ColumnFamily kFamily = ColumnFamily::kDefault;

  void SetUp() override {
    SeededRandom random(1);
    while (noise_.size() < kMinBlobBytes) codec::PutFixed64(&noise_, random.Next());
    if (GetParam()) {
      posix::PosixFileSystem files(directory_.path());
      keyring_ = crypto::Keyring::Create(files, {std::string(32, 'k')}).value();
      env_ = NewEncryptedRocksEnv(*keyring_);
    }
    Reopen();
    engine_->AllowBlobFiles();
  }
  void Reopen() {
    engine_ = nullptr;
    engine_ = OpenRocksEngine({.directory = directory_.path(),
                               .sst_bytes = 4 * kMinBlobBytes,
                               .blob_gc_interval = std::chrono::milliseconds(2),
                               .logger = &logger_,
                               .env = env_.get()})
                  .value();
  }

  // Each character of `keys` is a key.
  void Put(std::string_view keys) {
    WriteBatch batch;
    for (const char key : keys) batch.Put(kFamily, {key}, noise_ + key);
    ASSERT_TRUE(engine_->Write(batch).ok() && engine_->Flush().ok());
  }
  void DeleteRange(const std::string& begin, const std::string& end) {
    WriteBatch batch;
    batch.DeleteRange(kFamily, begin, end);
    ASSERT_TRUE(engine_->DeleteRanges(batch).ok() && engine_->Flush().ok());
  }
  // Until an SST is compacted, RocksDB may rewrite it at any time to clear its sequence numbers.
  void Compact(const Bounds& bounds = {}) { ASSERT_TRUE(engine_->Compact(kFamily, bounds).ok()); }

  // Returns the keys that have their correct values, followed by "!" after an error.
  std::string Scan() const {
    std::string keys;
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(kFamily, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      if (iterator->value() == noise_ + iterator->key()[0]) keys += iterator->key();
    }
    return iterator->status().ok() ? keys : keys + "!";
  }

  // Returns the blob files that take disk space, including deleted ones that are still open.
  std::set<std::string> Files() const {
    const std::string directory = std::filesystem::canonical(directory_.path());
    std::set<std::string> paths;
    for (const auto& entry : std::filesystem::directory_iterator(directory)) {
      if (entry.path().extension() == ".blob") paths.insert(entry.path());
    }
    for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
      std::error_code closed;
      const std::string path = std::filesystem::read_symlink(entry.path(), closed);
      if (path.starts_with(directory) && path.ends_with(".blob (deleted)")) paths.insert(path);
    }
    return paths;
  }
  void AwaitFiles(std::size_t count) const {
    ASSERT_TRUE(testing::Eventually([&] { return Files().size() == count; }));
  }

  static void Flip(const std::string& path, std::streamoff at) {
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    const auto from = at < 0 ? std::ios::end : std::ios::beg;
    const auto byte = static_cast<char>(file.seekg(at, from).get() ^ 4);
    file.seekp(at, from).put(byte);
  }

  testing::TemporaryDirectory directory_;
  std::string noise_;
  testing::CapturingSink log_;
  Logger logger_{log_, LogLevel::kWarn};
  std::unique_ptr<crypto::Keyring> keyring_;
  std::shared_ptr<rocksdb::Env> env_;
  std::unique_ptr<KvEngine> engine_;
};

TEST_P(Blobs, AreWrittenOnlyWhenAllowed) {
  Reopen();
  Put("a");
  Compact();
  EXPECT_TRUE(Files().empty());
  engine_->AllowBlobFiles();
  Put("b");
  EXPECT_EQ(Files().size(), 1u);
  Reopen();
  EXPECT_EQ(Scan(), "ab");
}

TEST_P(Blobs, AreNotRewrittenAndCountTowardTheirRange) {
  Put("aceg");
  Put("bdfh");
  const std::set<std::string> files = Files();
  Compact();
  Reopen();
  EXPECT_EQ(Files(), files);
  EXPECT_EQ(engine_->ApproximateBytes(kFamily, {}) / kMinBlobBytes, 8u);
  EXPECT_EQ(engine_->ApproximateBytes(kFamily, {.lower = "b", .upper = "e"}) / kMinBlobBytes, 3u);
  EXPECT_TRUE(engine_->FindDamage().empty());
}

TEST_P(Blobs, AreCachedAndCanBeReadInBothDirections) {
  Put("ab");
  const auto snapshot = engine_->GetSnapshot();
  const auto iterator = snapshot->NewIterator(kFamily, {});
  iterator->SeekBefore("");
  iterator->Prev();
  EXPECT_TRUE(iterator->value() == noise_ + 'a');
  iterator->Next();
  EXPECT_TRUE(iterator->value() == noise_ + 'b');
  const ReadMeter meter;
  EXPECT_TRUE(engine_->Get(kFamily, "a").value() == noise_ + 'a');
  EXPECT_LT(meter.counts().block_read_bytes, kMinBlobBytes);
}

TEST_P(Blobs, OverwritesAndDeletionsFreeTheirSpace) {
  Put("abcdefgh");
  Compact();
  EXPECT_EQ(Scan(), "abcdefgh");
  Put("abcd");
  AwaitFiles(2);
  Compact();
  ASSERT_TRUE(engine_->Discard(kFamily, "", "").ok() && engine_->Flush().ok());
  AwaitFiles(0);
}

TEST_P(Blobs, ADeletionWithinLevelZeroFreesTheirSpace) {
  Put("ab");
  DeleteRange("a", "c");
  AwaitFiles(0);
}

TEST_P(Blobs, DoNotKeepOtherSstsFromBeingDropped) {
  for (const std::string key : {"a", "m", "z"}) {
    WriteBatch batch;
    batch.Put(kFamily, key, key == "m" ? noise_ + key : key);
    ASSERT_TRUE(engine_->Write(batch).ok() && engine_->Flush().ok());
    Compact({.lower = key});
  }
  ASSERT_TRUE(engine_->DropFiles(kFamily, "", "").ok());
  EXPECT_FALSE(engine_->Get(kFamily, "a").value());
  EXPECT_FALSE(engine_->Get(kFamily, "z").value());
  EXPECT_EQ(Scan(), "");
}

TEST_P(Blobs, AreNotReadWhenTheirRangeIsDropped) {
  Put("abcdefgh");
  Compact();
  Reopen();
  const ReadMeter meter;
  ASSERT_TRUE(engine_->Discard(kFamily, "b", "h").ok());
  EXPECT_LT(meter.counts().block_read_bytes, 2 * kMinBlobBytes);
  EXPECT_EQ(Scan(), "ah");
}

TEST_P(Blobs, CanBeOmittedFromAScan) {
  Put("aceg");
  WriteBatch small;
  for (int i = 1000; i < 1600; ++i) small.Put(kFamily, "d" + std::to_string(i), "v");
  ASSERT_TRUE(engine_->Write(small).ok() && engine_->Flush().ok());
  Reopen();
  const auto snapshot = engine_->GetSnapshot();
  const ReadMeter meter;
  const auto iterator = snapshot->NewIterator(kFamily, {.upper = "g", .omits_blobs = true});
  std::string seen;
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
    seen += iterator->value().empty() ? iterator->key() : iterator->value();
  }
  EXPECT_EQ(seen, "ac" + std::string(600, 'v') + "e");
  EXPECT_LT(meter.counts().block_read_bytes, kMinBlobBytes);
}

TEST_P(Blobs, LargeValuesAmongManySmallOnesFreeTheirSpace) {
  const std::string large = noise_.substr(0, kMinBlobBytes / 2);
  WriteBatch puts;
  WriteBatch removals;
  for (int i = 100; i < 140; ++i) {
    const std::string key = std::to_string(i);
    puts.Put(kFamily, key, large);
    for (int j = 0; j < 200; ++j) puts.Put(kFamily, key + "/" + std::to_string(j), "v");
    i % 2 == 0 ? removals.Delete(kFamily, key) : removals.Put(kFamily, key, "small");
  }
  ASSERT_TRUE(engine_->Write(puts).ok() && engine_->Flush().ok());
  Compact();
  EXPECT_EQ(engine_->LargestValueBytes({.lower = "1", .upper = "2"}), large.size());
  ASSERT_TRUE(engine_->Write(removals).ok() && engine_->Flush().ok());
  EXPECT_TRUE(testing::Eventually(
      [&] { return engine_->ApproximateBytes(kFamily, {}) < 10 * large.size(); }));
}

TEST_P(Blobs, AnOldFileIsRewrittenWithTheNewestKey) {
  Put("a");
  const std::string old = *Files().begin();
  if (GetParam()) {
    posix::PosixFileSystem files(directory_.path());
    ASSERT_TRUE(keyring_->Rotate(files, {std::string(32, 'n'), std::string(32, 'k')}).value());
  }
  Reopen();
  std::filesystem::last_write_time(old,
                                   std::filesystem::last_write_time(old) - std::chrono::days(31));
  ASSERT_TRUE(testing::Eventually([&] { return !std::filesystem::exists(old); }));
  Reopen();
  EXPECT_EQ(Scan(), "a");
  std::string header(crypto::Keyring::kHeaderBytes, '\0');
  std::ifstream(*Files().begin(), std::ios::binary).read(header.data(), std::ssize(header));
  EXPECT_TRUE(!GetParam() || keyring_->IsCurrent(header));
}

TEST_P(Blobs, TravelInARaftSnapshotThatReplacesOthers) {
  Put("ab");
  const SstFile sst{.family = kFamily, .path = directory_.path() + "/snapshot"};
  {
    const auto writer = engine_->NewSstWriter(sst).value();
    const auto snapshot = engine_->GetBulkSnapshot();
    const auto iterator = snapshot->NewIterator(kFamily, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      ASSERT_TRUE(writer->Put(iterator->key(), iterator->value()).ok());
    }
    ASSERT_TRUE(writer->Finish().ok());
  }
  WriteBatch batch;
  batch.Put(kFamily, "a", noise_);
  ASSERT_TRUE(engine_->Write(batch).ok() && engine_->Flush().ok());
  ASSERT_TRUE(engine_->Ingest({sst}).ok());
  EXPECT_EQ(Scan(), "ab");
  Compact();
  AwaitFiles(1);
  Reopen();
  EXPECT_EQ(Scan(), "ab");
}

TEST_P(Blobs, LiveValuesMoveOutOfFilesThatAreMostlyGarbage) {
  Put("aceg");
  Put("bdfh");
  Compact();
  DeleteRange("b", "h");
  AwaitFiles(1);
  EXPECT_EQ(Scan(), "ah");
  EXPECT_TRUE(engine_->FindDamage().empty());
}

TEST_P(Blobs, DamageIsFoundInEachPartThatAValueNeeds) {
  Put("a");
  Compact();
  const std::string path = *Files().begin();
  const std::streamoff start = GetParam() ? crypto::Keyring::kHeaderBytes : 0;
  for (const std::streamoff at : {start + 13, start + 40, start + 999}) {
    Flip(path, at);
    Reopen();
    EXPECT_EQ(engine_->FindDamage().size(), 1u) << at;
    Flip(path, at);
  }
}

TEST_P(Blobs, ValuesStayReadableDespiteADamagedHeaderAndFooter) {
  Put("ab");
  Compact();
  const std::streamoff start = GetParam() ? crypto::Keyring::kHeaderBytes : 0;
  for (const std::streamoff at : {start + 1, start + 20, std::streamoff{-30}})
    Flip(*Files().begin(), at);
  Reopen();
  EXPECT_TRUE(engine_->FindDamage().empty());
  EXPECT_THAT(log_.lines(),
              ::testing::Contains(::testing::HasSubstr("damaged outside its current values")));
  EXPECT_EQ(Scan(), "ab");
}

TEST_P(Blobs, DamageAffectsOnlyTheKeysOfBadRecords) {
  Put("ab");
  Compact();
  Put("mn");
  Compact({.lower = "m"});
  Put("pq");
  Compact({.lower = "p"});
  Flip(*Files().begin(), -999);
  std::filesystem::remove(*Files().rbegin());
  Reopen();
  EXPECT_EQ(engine_->Get(kFamily, "b").status().code(), Code::kCorruption);
  EXPECT_TRUE(LastAccessedBlobFile().ends_with(
      std::filesystem::path(*Files().begin()).filename().string()));
  EXPECT_EQ(engine_->Get(kFamily, "p").status().code(), Code::kCorruption);
  const std::vector<Damage> found = engine_->FindDamage();
  ASSERT_EQ(found.size(), 3u);
  for (const Damage& sst : found) {
    EXPECT_EQ(sst.first, sst.last);
    EXPECT_NE(sst.what.find(".blob"), std::string::npos) << sst.what;
    ASSERT_TRUE(testing::Eventually(
        [&] { return engine_->DropDamaged(sst).code() != Code::kUnavailable; }));
    ASSERT_TRUE(engine_->Discard(kFamily, sst.first, sst.last + '\0').ok());
  }
  EXPECT_TRUE(engine_->FindDamage().empty());
  EXPECT_EQ(Scan(), "amn");
}

TEST_P(Blobs, AnOpenEngineDeletesATornFileButNoneThatIsInUse) {
  Put("a");
  const std::string obsolete = *Files().begin();
  const auto snapshot = engine_->GetSnapshot();
  const auto iterator = snapshot->NewIterator(kFamily, {});
  Compact();
  ASSERT_TRUE(engine_->DropFiles(kFamily, "", "").ok());
  Put("b");
  Compact();
  Flip(*Files().rbegin(), -9);
  const std::set<std::string> in_use = Files();
  ASSERT_EQ(in_use.size(), 2u);
  for (int scan = 0; scan < 2; ++scan) {  // The second scan shows that the first one has ended.
    const std::string torn = directory_.path() + "/torn";
    std::filesystem::copy_file(obsolete, torn);
    std::filesystem::resize_file(torn, kMinBlobBytes / 2);
    std::filesystem::rename(torn, directory_.path() + "/000001.blob");
    ASSERT_TRUE(testing::Eventually([&] { return Files() == in_use; }));
  }
}

TEST_P(Blobs, OnlyOrphanedFilesAreRemoved) {
  Put("a");
  engine_ = nullptr;
  const std::set<std::string> files = Files();
  std::filesystem::copy_file(*files.begin(), directory_.path() + "/000999.blob");
  EXPECT_GT(RemoveOrphanedSsts(directory_.path(), env_.get()).value(), kMinBlobBytes);
  EXPECT_EQ(Files(), files);
}

INSTANTIATE_TEST_SUITE_P(Encryption, Blobs, ::testing::Bool());

TEST(BlobLayoutTest, FindsTheSstsOfARangeInEachRun) {
  const BlobLayout layout{.ssts = {{1, {.first = "a", .last = "c"}},
                                   {2, {.first = "d", .last = "f"}},
                                   {3, {.first = "g", .last = "i"}},
                                   {4, {.first = "b", .last = "h"}}},
                          .runs = {{4}, {}, {1, 2, 3}}};
  const auto firsts = [&](std::string_view begin, std::string_view end) {
    std::string keys;
    for (const BlobLayout::Sst* sst : layout.Overlapping(begin, end)) keys += sst->first;
    return keys;
  };
  EXPECT_EQ(firsts("f", "g"), "bd");
  EXPECT_EQ(firsts("", "b"), "a");
  EXPECT_EQ(firsts("d", ""), "bdg");
  EXPECT_EQ(firsts("j", ""), "");
}

TEST(BlobGc, CopiesValuesOnlyToFreeEnoughGarbage) {
  const auto cutoff = [](std::initializer_list<std::uint64_t> live_percentages,
                         const BlobGcConditions& conditions = {.file_bytes = 100}) {
    BlobLayout layout;
    layout.ssts[99] = {};
    std::uint64_t number = 0;
    for (const std::uint64_t live : live_percentages) {
      layout.files[++number] = {.record_bytes = 100, .live_bytes = live};
    }
    return PickBlobGcCutoff(layout, conditions);
  };
  EXPECT_EQ(cutoff({60, 60, 60, 60}), 0u);
  EXPECT_EQ(cutoff({10}), 0u);
  EXPECT_EQ(cutoff({20, 20, 100, 100}), 2u);
  EXPECT_EQ(cutoff({100, 100, 100, 100, 10, 10, 10, 10, 10}), 4u);
  EXPECT_EQ(cutoff({60, 60, 60, 60}, {.file_bytes = 100, .is_idle = true}), 4u);
  EXPECT_EQ(cutoff({90, 90, 90, 90}, {.file_bytes = 100, .is_idle = true}), 0u);
  // On a nearly full disk, a step copies no more than fits.
  EXPECT_EQ(cutoff({90, 90, 90, 90}, {.file_bytes = 100, .free_bytes = 100}), 1u);
}

TEST(BlobOptions, AreSetAgainAfterTheyHaveBeenReverted) {
  const testing::TemporaryDirectory directory;
  rocksdb::Options options;
  options.create_if_missing = true;
  std::unique_ptr<rocksdb::DB> db;
  ASSERT_TRUE(rocksdb::DB::Open(options, directory.path(), OutPtr(db)).ok());
  RocksSuspects suspects;
  const RocksColumnFamily family{*db, db->DefaultColumnFamily(), directory.path(), suspects};
  const BlobCatalog catalog(family);
  RocksBlobs blobs(family, catalog, {.blob_gc_interval = std::chrono::milliseconds(1)});
  blobs.Allow();
  WriteBatch batch;
  batch.Put(ColumnFamily::kDefault, "key", std::string(kMinBlobBytes, 'v'));
  blobs.BeforeWrite(AllChangesOf(batch));
  ASSERT_TRUE(db->GetOptions().enable_blob_files);

  ASSERT_TRUE(db->SetOptions({{"enable_blob_files", "false"}}).ok());
  EXPECT_TRUE(testing::Eventually([&] { return db->GetOptions().enable_blob_files; }));
  ASSERT_TRUE(db->SetOptions({{"enable_blob_garbage_collection", "true"}}).ok());
  EXPECT_TRUE(
      testing::Eventually([&] { return !db->GetOptions().enable_blob_garbage_collection; }));
}

TEST(BlobReferenceFormat, HasGoldenBytes) {
  const std::unique_ptr<rocksdb::TablePropertiesCollector> collector(
      NewBlobReferenceCollectorFactory()->CreateTablePropertiesCollector({}));
  ASSERT_TRUE(
      collector->AddUserKey("k", "\x01\x07\x3f\x10\x04", rocksdb::kEntryBlobIndex, 0, 0).ok());
  rocksdb::UserCollectedProperties properties;
  ASSERT_TRUE(collector->Finish(&properties).ok());
  EXPECT_EQ(properties["rutile.blobs"], "\x01\x07\x31\x04\x01k\x31");
}

TEST(ValueSizeFormat, HasGoldenBytes) {
  const std::unique_ptr<rocksdb::TablePropertiesCollector> collector(
      NewValueSizeCollectorFactory()->CreateTablePropertiesCollector({}));
  ASSERT_TRUE(collector->AddUserKey("j", "", rocksdb::kEntryDelete, 1, 0).ok());
  ASSERT_TRUE(collector->AddUserKey("k", "value", rocksdb::kEntryPut, 2, 0).ok());
  rocksdb::UserCollectedProperties properties;
  ASSERT_TRUE(collector->Finish(&properties).ok());
  EXPECT_EQ(properties["rutile.values"], "\5\1\1\1j\1\1\1k");
}

}  // namespace
}  // namespace rutile::engine
