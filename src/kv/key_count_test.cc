#include "kv/key_count.h"

#include <fmt/core.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "engine/memory/memory_engine.h"
#include "env/sim/sim_files.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

class KeyCount : public ::testing::Test {
 protected:
  using Kind = mvcc::Write::Kind;

  void Put(engine::ColumnFamily family, const std::string& key, const std::string& value) {
    engine::WriteBatch batch;
    batch.Put(family, key, value);
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  void Commit(const std::string& key, std::uint64_t at, Kind kind, std::size_t bytes = 1) {
    mvcc::Write write{.kind = kind, .start_ts = mvcc::Timestamp(at - 1)};
    if (kind == Kind::kPut) write.short_value = std::string(bytes, 'v');
    Put(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, mvcc::Timestamp(at)),
        mvcc::EncodeWrite(write));
  }

  sim::World world_{1};
  sim::SimFileSystem files_{world_};
  std::unique_ptr<engine::KvEngine> engine_ = engine::OpenMemoryEngine(files_, "kv").value();
  store::Region region_{.id = RegionId(2)};
};

TEST_F(KeyCount, OnlyTheLatestCommittedVersionCounts) {
  EXPECT_EQ(EstimateKeyCount(*engine_, region_).value(), 0U);
  for (const char* key : {"deleted", "locked", "overwritten", "rolled back"}) {
    Commit(key, 10, Kind::kPut);
  }
  Commit("deleted", 20, Kind::kDelete);
  Commit("locked", 20, Kind::kLock);
  Commit("never written", 20, Kind::kRollback);
  Commit("overwritten", 20, Kind::kPut);
  Commit("rolled back", 20, Kind::kRollback);
  EXPECT_EQ(EstimateKeyCount(*engine_, region_).value(), 3U);
  region_.start_key = codec::EncodeMemcomparable("o");
  EXPECT_EQ(EstimateKeyCount(*engine_, region_).value(), 2U);
}

TEST_F(KeyCount, RawKeysCountInARegionWithoutVersions) {
  for (const char* key : {"a", "b", "c"})
    Put(engine::ColumnFamily::kDefault, codec::DataKey(key), "v");
  region_.end_key = "c";
  EXPECT_EQ(EstimateKeyCount(*engine_, region_).value(), 2U);
}

TEST_F(KeyCount, ShortIndexEntriesDoNotInflateTheEstimateOfLongRows) {
  for (int i = 0; i < 2000; ++i) {
    Commit(fmt::format("index{:04}", i), 10, Kind::kPut, 1);
    Commit(fmt::format("row{:04}", i), 10, Kind::kPut, 200);
  }
  const std::uint64_t keys = EstimateKeyCount(*engine_, region_, /*sample_records=*/100).value();
  EXPECT_NEAR(static_cast<double>(keys), 4000, 1200);
}

TEST_F(KeyCount, ACorruptRecordIsAnError) {
  Put(engine::ColumnFamily::kWrite, mvcc::VersionKey("a", mvcc::Timestamp(1)), "?");
  EXPECT_FALSE(EstimateKeyCount(*engine_, region_).ok());
}

}  // namespace
}  // namespace rutile::kv
