// Tests the GC compaction filter on a single engine, and on simulated stores of which only some
// have compacted.

#include "kv/gc/compaction_filter.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "codec/keys.h"
#include "engine/testing/engines.h"
#include "kv/gc/region_gc.h"
#include "kv/region_metadata.h"
#include "kv/testing/txn_stores.h"
#include "mvcc/keys.h"
#include "mvcc/reader.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using engine::ColumnFamily;
using engine::testing::EngineKind;
using mvcc::Reader;
using mvcc::Timestamp;
using mvcc::Write;
using ::testing::Each;
using ::testing::ElementsAre;
using WriteKind = Write::Kind;

store::Region TheRegion() {
  store::Region region{.id = store::kFirstUserRegion};
  region.peers.push_back({.id = PeerId(1), .store = StoreId(1)});
  return region;
}

class GcCompactionFilterTest : public ::testing::TestWithParam<EngineKind> {
 protected:
  GcCompactionFilterTest() { engine_->SetCompactionFilter(filter_); }
  void TearDown() override { filter_->Close(); }

  void Put(const std::string& key, std::uint64_t commit, const Write& write) {
    engine::WriteBatch batch;
    if (write.kind == WriteKind::kPut && !write.short_value) {
      batch.Put(ColumnFamily::kDefault, mvcc::VersionKey(key, write.start_ts),
                "long " + ToString(write.start_ts));
    }
    batch.Put(ColumnFamily::kWrite, mvcc::VersionKey(key, Timestamp(commit)), EncodeWrite(write));
    engine_.Write(batch);
  }
  // Writes the record of a transaction that started just before `commit`.
  void Put(const std::string& key, std::uint64_t commit, WriteKind kind,
           std::optional<std::string> value = {}) {
    const std::uint64_t start = kind == WriteKind::kRollback ? commit : commit - 1;
    Put(key, commit, {.kind = kind, .start_ts = Timestamp(start), .short_value = std::move(value)});
  }
  void Raise(std::uint64_t safe_point, const store::Region& region = TheRegion()) {
    engine::WriteBatch batch;
    batch.Put(ColumnFamily::kMeta, codec::SafePointKey(region.id),
              EncodeRegionMetadata({.safe_point = Timestamp(safe_point)}));
    engine_.Write(batch);
    filter_->OnRegionPresent(region);
  }
  void Compact(const engine::Bounds& bounds = {}) {
    ASSERT_TRUE(engine_->Compact(ColumnFamily::kWrite, bounds).ok());
  }
  void FlushAndCompact() {
    ASSERT_TRUE(engine_->Flush().ok());
    Compact();
  }
  // Returns the records of the write CF as "key@commit".
  std::vector<std::string> Records() {
    std::vector<std::string> records;
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(ColumnFamily::kWrite, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      const auto parts = mvcc::SplitVersionKey(iterator->key());
      records.push_back(mvcc::UserKeyOf(parts->lock_key).value() + "@" +
                        ToString(parts->timestamp));
    }
    return records;
  }

  engine::testing::EngineUnderTest engine_{GetParam()};
  const std::shared_ptr<GcCompactionFilter> filter_ =
      std::make_shared<GcCompactionFilter>(*engine_);
};

INSTANTIATE_TEST_SUITE_P(Engines, GcCompactionFilterTest,
                         ::testing::Values(EngineKind::kMemory, EngineKind::kRocks),
                         [](const auto& kind) { return ToString(kind.param); });

TEST_P(GcCompactionFilterTest, DropsObsoleteVersions) {
  Put("a", 10, WriteKind::kPut, "1");
  Put("a", 20, WriteKind::kPut, "2");
  Put("a", 30, WriteKind::kPut, "3");
  Put("b", 10, WriteKind::kPut, "1");
  Put("b", 15, WriteKind::kRollback);
  Put("b", 20, WriteKind::kLock);
  FlushAndCompact();
  EXPECT_EQ(Records().size(), 6u) << "no safe point is known";
  Raise(25);
  FlushAndCompact();
  EXPECT_THAT(Records(), ElementsAre("a@30", "a@20", "b@10"));
  EXPECT_EQ(filter_->dropped(), 3u);
  filter_->OnRegionRemoved(store::kFirstUserRegion);
  Put("a", 24, WriteKind::kPut, "4");
  FlushAndCompact();
  EXPECT_EQ(Records().size(), 4u) << "the region has been removed";
}

TEST_P(GcCompactionFilterTest, ARunningPassKeepsVersionsOnceTheFilterIsClosed) {
  Raise(30);
  const auto pass = filter_->BeginPass(ColumnFamily::kWrite, engine_->WrittenSequence());
  const std::string record = EncodeWrite(Write{.kind = WriteKind::kLock, .start_ts = Timestamp(9)});
  EXPECT_TRUE(pass->ShouldDrop(mvcc::VersionKey("a", Timestamp(10)), record));
  filter_->Close();
  EXPECT_FALSE(pass->ShouldDrop(mvcc::VersionKey("b", Timestamp(10)), record));
}

TEST_P(GcCompactionFilterTest, KeepsNewestDeletesLongValuesAndLockedKeys) {
  Put("deletion", 10, WriteKind::kPut, "1");
  Put("deletion", 20, WriteKind::kDelete);
  Put("long", 10, WriteKind::kPut);
  Put("long", 20, WriteKind::kPut, "2");
  Put("locked", 10, WriteKind::kPut, "1");
  Put("locked", 20, WriteKind::kPut, "2");
  engine::WriteBatch batch;
  batch.Put(ColumnFamily::kLock, mvcc::LockKey("locked"),
            mvcc::EncodeLock({.primary = "locked", .start_ts = Timestamp(25)}));
  engine_.Write(batch);
  Raise(30);
  FlushAndCompact();
  EXPECT_THAT(Records(),
              ElementsAre("deletion@20", "locked@20", "locked@10", "long@20", "long@10"));
}

TEST_P(GcCompactionFilterTest, DropsLockRecordsUnlessASharedLockHolderIsOld) {
  engine::WriteBatch locks;
  const auto share = [&locks](const std::string& key, std::uint64_t first, std::uint64_t second) {
    mvcc::Lock lock{.kind = mvcc::Lock::Kind::kShared};
    for (const std::uint64_t start : {first, second}) {
      lock.holders.push_back(
          {.kind = mvcc::Lock::Kind::kPessimistic, .primary = key, .start_ts = Timestamp(start)});
    }
    locks.Put(ColumnFamily::kLock, mvcc::LockKey(key), mvcc::EncodeLock(lock));
  };
  for (const char* key : {"a", "b"}) {
    Put(key, 10, WriteKind::kPut, "1");
    Put(key, 20, WriteKind::kLock);
  }
  share("a", 30, 31);
  share("b", 29, 31);
  engine_.Write(locks);
  Raise(30);
  FlushAndCompact();
  EXPECT_THAT(Records(), ElementsAre("a@10", "b@20", "b@10"))
      << "a holder of b started below the safe point";
}

TEST_P(GcCompactionFilterTest, StaysWithinTheRegion) {
  for (const char* key : {"a", "b", "c"}) {
    Put(key, 10, WriteKind::kPut, "1");
    Put(key, 20, WriteKind::kPut, "2");
  }
  store::Region region = TheRegion();
  region.start_key = codec::UserKey(mvcc::LockKey("b"));
  region.end_key = codec::UserKey(mvcc::LockKey("c"));
  Raise(30, region);
  FlushAndCompact();
  EXPECT_THAT(Records(), ElementsAre("a@20", "a@10", "b@20", "c@20", "c@10"));
}

// A reader checks the safe point of its own snapshot, which may be older.
TEST_P(GcCompactionFilterTest, KeepsVersionsThatAnOpenSnapshotMayNeed) {
  Put("a", 10, WriteKind::kPut, "1");
  Put("a", 20, WriteKind::kPut, "2");
  ASSERT_TRUE(engine_->Flush().ok());
  auto snapshot = engine_->GetSnapshot();
  Raise(30);
  FlushAndCompact();
  EXPECT_EQ(Records().size(), 2u);
  const auto found = Reader(*snapshot).Get("a", {.at = Timestamp(15)}).value();
  EXPECT_EQ(std::get<std::optional<mvcc::FoundValue>>(found)->value, "1");
  snapshot.reset();
  Put("b", 10, WriteKind::kPut, "1");
  FlushAndCompact();
  EXPECT_THAT(Records(), ElementsAre("a@20", "b@10"));
}

// These tests cannot use RocksDB, which flushes before a manual compaction.
class GcCompactionFilterInMemory : public GcCompactionFilterTest {};

INSTANTIATE_TEST_SUITE_P(Engines, GcCompactionFilterInMemory,
                         ::testing::Values(EngineKind::kMemory),
                         [](const auto& kind) { return ToString(kind.param); });

// Otherwise a crash would restore the old safe point, and reads above it would miss versions.
TEST_P(GcCompactionFilterInMemory, WaitsForTheSafePointToBeDurable) {
  Put("a", 10, WriteKind::kPut, "1");
  Put("a", 20, WriteKind::kPut, "2");
  ASSERT_TRUE(engine_->Flush().ok());
  Raise(30);
  Compact();
  EXPECT_EQ(Records().size(), 2u);
  for (std::uint64_t safe_point = 31; safe_point < 60; ++safe_point) Raise(safe_point);
  FlushAndCompact();
  EXPECT_EQ(Records().size(), 1u);
}

class GcCompactionFilterOnStores : public testing::TxnStores {
 protected:
  void Collect(bool only_raises) {
    bool done = false;
    RegionGc::Run(
        store(leader_), kv_[leader_]->scheduler(),
        processes_[leader_].machine->NewExecutor("garbage"),
        {.region = Header().region, .safe_point = safe_point_, .safe_point_only = only_raises}, {},
        [&](const RegionGc::Completion& completion) {
          EXPECT_TRUE(std::holds_alternative<TxnScheduler::Finished>(completion.result));
          done = true;
        });
    ASSERT_TRUE(world_.RunUntil([&] { return done; }, Seconds(10)));
    world_.RunFor(Seconds(2));
  }
  void FlushAndCompact(std::size_t i) {
    ASSERT_TRUE(processes_[i].engine->Flush().ok());
    ASSERT_TRUE(processes_[i].engine->Compact(ColumnFamily::kWrite, {}).ok());
  }
  std::vector<std::size_t> Records() { return CountOf(ColumnFamily::kWrite); }

  Timestamp safe_point_;
};

TEST_F(GcCompactionFilterOnStores, EachReplicaDropsVersionsIndependently) {
  for (int i = 0; i < 5; ++i) Write({Key("a")}, std::to_string(i));
  safe_point_ = Now();
  Collect(/*only_raises=*/true);
  EXPECT_THAT(Records(), Each(5u));
  for (std::size_t i = 0; i < kStores; ++i) {
    FlushAndCompact(i);
    EXPECT_EQ(Records()[i], 1u);
    EXPECT_EQ("4", Read(Key("a"), safe_point_));
  }
}

// The leader cannot see the versions that its compactions have dropped and that other replicas
// still have.
TEST_F(GcCompactionFilterOnStores, ADeleteIsRemovedWithItsOlderVersionsOnAllReplicas) {
  for (int i = 0; i < 5; ++i) Write({Key("a"), Key("b")}, std::to_string(i));
  Delete(Key("a"));
  safe_point_ = Now();
  Collect(/*only_raises=*/true);
  FlushAndCompact(leader_);
  EXPECT_EQ(Records()[leader_], 2u);
  Collect(/*only_raises=*/false);
  EXPECT_EQ(Records()[leader_], 1u);
  for (std::size_t i = 0; i < kStores; ++i) {
    FlushAndCompact(i);
    EXPECT_EQ(Records()[i], 1u) << "store " << i;
  }
  EXPECT_EQ("absent", Read(Key("a"), safe_point_));
  EXPECT_EQ("4", Read(Key("b"), safe_point_));
}

// The filter reads the safe point from the engine, since no command announces it again.
TEST_F(GcCompactionFilterOnStores, TheSafePointSurvivesARestart) {
  for (int i = 0; i < 5; ++i) Write({Key("a")}, std::to_string(i));
  safe_point_ = Now();
  Collect(/*only_raises=*/true);
  const std::size_t other = (leader_ + 1) % kStores;
  ASSERT_TRUE(processes_[other].engine->Flush().ok());
  Stop(other);
  Restart(other);
  world_.RunFor(Seconds(2));
  FlushAndCompact(other);
  EXPECT_EQ(Records()[other], 1u);
}

}  // namespace
}  // namespace rutile::kv
