// Tests the lock table and the deferred applied positions through the engines that have them.

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <thread>

#include "codec/keys.h"
#include "engine/read_meter.h"
#include "engine/testing/engines.h"
#include "engine/testing/model.h"

namespace rutile::engine {
namespace {

class ResidentRecordsTest : public ::testing::TestWithParam<testing::EngineKind> {
 protected:
  static std::string Key(int number) { return std::to_string(1'000'000 + number); }

  void Write(const WriteBatch& batch) {
    engine_.Write(batch);
    model_.Apply(batch);
  }
  void Lock(int first, int count, std::size_t bytes = 1) {
    WriteBatch batch;
    for (int i = first; i < first + count; ++i) {
      batch.Put(ColumnFamily::kLock, Key(i), std::string(bytes, 'l'));
    }
    Write(batch);
  }
  void Unlock(int first, int count) {
    WriteBatch batch;
    for (int i = first; i < first + count; ++i) batch.Delete(ColumnFamily::kLock, Key(i));
    Write(batch);
  }
  bool IsTableLoaded() {
    return std::ranges::count(engine_->Statistics(),
                              std::pair<std::string, std::uint64_t>("lock_table_loaded", 1)) == 1;
  }
  void ExpectModelBeforeAndAfterRestart() {
    EXPECT_EQ(testing::Dump(*engine_), model_);
    ASSERT_TRUE(engine_->Flush().ok());
    engine_.Reopen();
    EXPECT_EQ(testing::Dump(*engine_), model_);
  }

  testing::EngineUnderTest engine_{GetParam()};
  testing::Model model_;
};

INSTANTIATE_TEST_SUITE_P(Engines, ResidentRecordsTest,
                         ::testing::Values(testing::EngineKind::kMemory,
                                           testing::EngineKind::kRocksWithTinyBuffers),
                         [](const auto& kind) { return ToString(kind.param); });

TEST_P(ResidentRecordsTest, ReleasedLocksLeaveNothingInTheBackingEngine) {
  const std::uint64_t before = engine_->WrittenSequence();
  Lock(0, 2000);
  Unlock(0, 2000);
  EXPECT_EQ(engine_->WrittenSequence(), before + 1);
  const ReadMeter meter;
  EXPECT_EQ(testing::Dump(*engine_), model_);
  EXPECT_EQ(meter.counts().tombstones_skipped, 0u);
  ASSERT_TRUE(engine_->Flush().ok());
  EXPECT_EQ(engine_->DurableSequence(), before + 1);
}

TEST_P(ResidentRecordsTest, ALockIsNotDurableBeforeAFlush) {
  Lock(0, 1);
  EXPECT_LT(engine_->DurableSequence(), engine_->WrittenSequence());
}

TEST_P(ResidentRecordsTest, StoredLocksCanBeReplacedAndReleased) {
  Lock(0, 10);
  ExpectModelBeforeAndAfterRestart();
  EXPECT_TRUE(IsTableLoaded());
  Unlock(0, 4);
  Lock(3, 3, /*bytes=*/2);
  ExpectModelBeforeAndAfterRestart();
}

TEST_P(ResidentRecordsTest, LocksBeyondTheBudgetMoveToTheBackingEngineAndBack) {
  Lock(0, 90, /*bytes=*/100'000);
  EXPECT_FALSE(IsTableLoaded());
  ExpectModelBeforeAndAfterRestart();
  EXPECT_FALSE(IsTableLoaded());
  Unlock(1, 89);
  ASSERT_TRUE(engine_->Flush().ok());
  EXPECT_TRUE(IsTableLoaded());
  ExpectModelBeforeAndAfterRestart();
}

TEST_P(ResidentRecordsTest, IngestedRecordsReplaceResidentOnes) {
  std::vector<SstFile> ssts;
  const std::string key = codec::AppliedKey(RegionId(7));
  for (const ColumnFamily family : {ColumnFamily::kLock, ColumnFamily::kMeta}) {
    WriteBatch batch;
    batch.Put(family, key, "written");
    Write(batch);
    ssts.push_back({family, std::string(ToString(family)) + ".sst"});
    const auto writer = engine_->NewSstWriter(ssts.back()).value();
    ASSERT_TRUE(writer->Put(key, "ingested").ok() && writer->Finish().ok());
    model_.of(family)[key] = "ingested";
  }
  ASSERT_TRUE(engine_->Ingest(ssts).ok());
  ExpectModelBeforeAndAfterRestart();
}

TEST_P(ResidentRecordsTest, AppliedPositionsMatchTheModel) {
  SeededRandom random(testing::FromEnvironment("RUTILE_SEED", 1));
  const auto key = [&] { return codec::AppliedKey(RegionId(1 + random.Below(4))); };
  for (int round = 0; round < 200; ++round) {
    WriteBatch batch;
    for (int i = 0; i < 3; ++i) {
      switch (random.Below(10)) {
        case 0: batch.Delete(ColumnFamily::kMeta, key()); break;
        case 1: batch.DeleteRange(ColumnFamily::kMeta, key(), codec::RegionKeysEnd()); break;
        default: batch.Put(ColumnFamily::kMeta, key(), Key(3 * round + i)); break;
      }
    }
    Write(batch);
    ASSERT_EQ(testing::Dump(*engine_), model_) << "round " << round;
    if (round % 70 == 69) ExpectModelBeforeAndAfterRestart();
  }
}

// Each writer keeps a value, a lock and an applied position equal, while flushes start at any time.
TEST_P(ResidentRecordsTest, SnapshotsAndCrashesSeeWholeBatchesOfConcurrentWriters) {
  constexpr std::uint64_t kWriters = 3;
  const auto expect_whole_batches = [&] {
    const auto snapshot = engine_->GetSnapshot();
    for (std::uint64_t region = 1; region <= kWriters; ++region) {
      const std::string key = codec::AppliedKey(RegionId(region));
      const auto value = snapshot->Get(ColumnFamily::kDefault, key).value();
      ASSERT_EQ(snapshot->Get(ColumnFamily::kLock, key).value(), value);
      ASSERT_EQ(snapshot->Get(ColumnFamily::kMeta, key).value(), value);
    }
  };
  std::atomic<std::uint64_t> finished = 0;
  const auto write = [&](std::uint64_t region) {
    const std::string key = codec::AppliedKey(RegionId(region));
    for (int i = 0; i < 400; ++i) {
      WriteBatch batch;
      const std::string value = Key(i) + std::string(200, 'v');
      for (const ColumnFamily family : kAllColumnFamilies) batch.Put(family, key, value);
      engine_.Write(batch);
      EXPECT_EQ(engine_->Get(ColumnFamily::kDefault, key).value(), value);
      EXPECT_TRUE(i != 100 || engine_->Flush().ok());
    }
    ++finished;
  };
  std::array<std::thread, kWriters> writers;
  for (std::uint64_t i = 0; i < kWriters; ++i) writers[i] = std::thread(write, i + 1);
  while (finished < kWriters && !HasFailure()) expect_whole_batches();
  for (std::thread& writer : writers) writer.join();
  engine_.Reopen();
  expect_whole_batches();
}

}  // namespace
}  // namespace rutile::engine
