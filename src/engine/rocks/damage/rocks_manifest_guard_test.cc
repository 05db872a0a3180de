#include <gtest/gtest.h>
#include <rocksdb/db.h>

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "engine/rocks/damage/rocks_orphans.h"
#include "engine/rocks/rocks_compat.h"
#include "engine/rocks/rocks_log.h"
#include "engine/rocks/rocks_testing.h"
#include "engine/testing/rocks_disk.h"

namespace rutile::engine {
namespace {

TEST(ANewManifest, SurvivesEveryPowerFailureThatKeepsItsCurrentFile) {
  testing::RocksDisk disk({});
  for (int attempt = 0; attempt < 100; ++attempt) {
    disk.Inject(testing::RocksDisk::Fault::kPowerFailure, 1, "CURRENT");
    const Status status = disk.OpenEngine({}).status();
    ASSERT_TRUE(disk.struck()) << status.ToString();
    disk.Restart(/*cuts_power=*/true);
  }
  EXPECT_TRUE(disk.OpenEngine({}).ok());
}

// After a failed sync of the MANIFEST, a process that is only killed leaves the record in the page
// cache. The next one needs the files that the record names.
class AFailedManifestSync : public ::testing::Test {
 protected:
  using Disk = testing::RocksDisk;
  static constexpr ColumnFamily kFamily = ColumnFamily::kDefault;

  // Only writes count, because a background thread may still be deleting the previous MANIFEST.
  void FailSyncOfRecord(std::uint64_t count) {
    disk_.Inject(Disk::Fault::kFailedSync, count,
                 std::string("write ") + Disk::kDirectory + "/MANIFEST");
  }
  void Restart() {
    engine_ = nullptr;
    disk_.Restart(/*cuts_power=*/false);
    engine_ = disk_.OpenEngine({.blob_gc_interval = std::chrono::milliseconds(1)}).value();
  }
  Status Put(const std::string& key) {
    WriteBatch batch;
    batch.Put(kFamily, key, "value");
    RUTILE_RETURN_IF_ERROR(engine_->Write(batch));
    return engine_->Flush();
  }
  bool Has(const std::string& key) const {
    const auto found = engine_->Get(kFamily, key);
    return found.ok() && found.value() == "value";
  }

  Disk disk_{Disk::Options()};
  std::unique_ptr<KvEngine> engine_;
};

TEST_F(AFailedManifestSync, MakesTheOrphanScanSpareTheFlushedSst) {
  rocksdb::Options options;
  options.env = &disk_.raw_env();
  options.create_if_missing = true;
  options.info_log = NewRocksLog(nullptr);
  std::unique_ptr<rocksdb::DB> db;
  ASSERT_TRUE(rocksdb::DB::Open(options, Disk::kDirectory, OutPtr(db)).ok());
  rocksdb::WriteOptions without_wal;
  without_wal.disableWAL = true;
  ASSERT_TRUE(db->Put(without_wal, "key", "value").ok());
  FailSyncOfRecord(1);
  ASSERT_FALSE(db->Flush({}).ok());
  // RocksDB spares the files of a job that has not ended yet.
  ASSERT_TRUE(testing::Eventually([&] {
    std::uint64_t flushes = 0;
    return db->GetIntProperty(rocksdb::DB::Properties::kNumRunningFlushes, &flushes) &&
           flushes == 0;
  }));
  RemoveOrphanedFiles(*db, disk_.raw_env());
  EXPECT_GT(disk_.BytesOf(".sst"), 0u);
}

TEST_F(AFailedManifestSync, KeepsTheIngestedSstAndStopsTheEngine) {
  Restart();
  const SstFile sst{kFamily, "external.sst"};
  const auto writer = engine_->NewSstWriter(sst).value();
  ASSERT_TRUE(writer->Put("key", "value").ok() && writer->Finish().ok());
  FailSyncOfRecord(2);  // The first one reserves a file number.
  // With kCorruption, the caller would rely on an unchanged engine.
  EXPECT_EQ(engine_->Ingest({sst}).code(), Code::kIoError);
  EXPECT_FALSE(Put("later").ok());
  Restart();
  EXPECT_TRUE(Has("key"));
}

TEST_F(AFailedManifestSync, KeepsTheOutputOfTheReclaimerAndStopsTheEngine) {
  Restart();
  SeededRandom random(1);
  WriteBatch puts;
  WriteBatch deletions;
  for (int i = 0; i < 64; ++i) {
    std::string noise(64 << 10, '\0');
    for (char& byte : noise) byte = static_cast<char>(random.Next());
    puts.Put(kFamily, std::to_string(i), noise);
    deletions.Delete(kFamily, std::to_string(i));
  }
  puts.Put(kFamily, "1 kept", "value");
  puts.Put(kFamily, "2 kept", "value");
  ASSERT_TRUE(engine_->Write(puts).ok() && engine_->Compact(kFamily, {}).ok());
  // Only a compaction asks for the boundaries, so the fault spares the flush.
  struct Trigger final : KeyBoundaries {
    std::vector<std::string> Between(std::string_view, std::string_view) const override {
      on_compaction();
      return {};
    }
    std::function<void()> on_compaction;
  };
  const auto trigger = std::make_shared<Trigger>();
  trigger->on_compaction = [this] { FailSyncOfRecord(1); };
  engine_->SetBoundaries(trigger);
  ASSERT_TRUE(engine_->Write(deletions).ok() && engine_->Flush().ok());
  EXPECT_TRUE(testing::Eventually([&] { return !engine_->Write({}).ok(); }));
  Restart();
  EXPECT_TRUE(Has("1 kept"));
}

}  // namespace
}  // namespace rutile::engine
