// Tests reads that may not wait for the disk, on both engines.

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "base/diagnostics/buggify.h"
#include "base/random.h"
#include "engine/preloaded_snapshot.h"
#include "engine/testing/engines.h"
#include "env/disk_wait.h"

namespace rutile::engine {
namespace {

class CachedReadsTest : public ::testing::TestWithParam<testing::EngineKind> {
 protected:
  static constexpr int kKeys = 3000;

  static std::string Key(int i) { return "z" + std::to_string(100'000 + i) + "12345678"; }
  static std::string Value(int i) { return std::string(200, static_cast<char>('a' + i % 26)); }

  // Writes the even keys, and empties the caches.
  void SetUp() override {
    WriteBatch batch;
    for (int i = 0; i < kKeys; i += 2) {
      batch.Put(ColumnFamily::kDefault, Key(i), Value(i));
      batch.Put(ColumnFamily::kWrite, Key(i), Value(i));
    }
    engine_.Write(batch);
    ASSERT_TRUE(engine_->Flush().ok());
    engine_.Reopen();
  }

  testing::EngineUnderTest engine_{GetParam()};
};

TEST_P(CachedReadsTest, AMissIsNeverTakenForAnAbsentKeyOrTheEndOfARange) {
  SeededRandom random(testing::FromEnvironment("RUTILE_SEED", 1));
  const Buggify buggify(1, 100);
  int misses = 0;
  const auto has_missed = [&misses](const Status& status) {
    EXPECT_TRUE(status.ok() || IsInterrupted(status)) << status.ToString();
    misses += status.ok() ? 0 : 1;
    return !status.ok();
  };
  for (int round = 0; round < 2000; ++round) {
    const int first = static_cast<int>(random.Below(kKeys - 100));
    const auto snapshot = engine_->GetSnapshot();
    const CachedReadsOnly cached;
    const auto value = snapshot->Get(ColumnFamily::kDefault, Key(first));
    if (!has_missed(value.status())) {
      ASSERT_EQ(value.value(), first % 2 == 0 ? std::optional(Value(first)) : std::nullopt);
    }
    const auto keys = snapshot->NewIterator(ColumnFamily::kWrite, {.upper = Key(first + 100)});
    int next = first + first % 2;
    for (keys->Seek(Key(first)); keys->Valid(); keys->Next(), next += 2) {
      ASSERT_EQ(keys->key(), Key(next));
    }
    if (!has_missed(keys->status())) {
      ASSERT_GE(next, first + 100);
    }
  }
  EXPECT_GT(misses, 0);
  for (int i = 0; i < kKeys; i += 2) {
    ASSERT_EQ(engine_->Get(ColumnFamily::kDefault, Key(i)).value(), Value(i));
  }
}

TEST_P(CachedReadsTest, PreloadedResultsNeedNoDiskAndReturnTheirMemory) {
  MemoryQuota memory(std::size_t{1} << 20);
  const auto base = engine_->GetSnapshot();
  PreloadedSnapshot snapshot(*base, memory);
  for (int i = 0; i < 100; ++i)
    ASSERT_TRUE(snapshot.recorder().Get(ColumnFamily::kDefault, Key(i)).ok());
  EXPECT_GT(memory.used_bytes(), 50 * 200U);
  {
    const ServingRound aborts_on_any_engine_read(/*is_strict=*/true);
    for (int i = 0; i < 100; ++i) {
      EXPECT_EQ(snapshot.Get(ColumnFamily::kDefault, Key(i)).value(),
                i % 2 == 0 ? std::optional(Value(i)) : std::nullopt);
    }
  }
  EXPECT_EQ(snapshot.Get(ColumnFamily::kDefault, Key(200)).value(), Value(200));
  snapshot.Clear();
  EXPECT_EQ(memory.used_bytes(), 0U);
}

INSTANTIATE_TEST_SUITE_P(Engines, CachedReadsTest,
                         ::testing::Values(testing::EngineKind::kMemory,
                                           testing::EngineKind::kRocks,
                                           testing::EngineKind::kRocksEncrypted),
                         [](const auto& one) { return ToString(one.param); });

}  // namespace
}  // namespace rutile::engine
