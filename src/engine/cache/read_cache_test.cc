// Tests the row and range caches through the engines that have them.

#include <gtest/gtest.h>

#include <deque>

#include "base/diagnostics/buggify.h"
#include "engine/dead_spans.h"
#include "engine/read_meter.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/testing/engines.h"
#include "engine/testing/model.h"

namespace rutile::engine {
namespace {

// In kWrite, four consecutive numbers are the versions of one key.
std::string DenseKey(std::uint64_t number) {
  return std::to_string(100'000 + number / 4) + std::to_string(10'000'000 + number % 4);
}

class ReadCacheTest : public ::testing::Test {
 protected:
  static constexpr ColumnFamily kFamily = ColumnFamily::kDefault;

  void Put(std::uint64_t first, std::uint64_t count, ColumnFamily family = kFamily,
           const std::string& value = std::string(100, 'v')) {
    WriteBatch batch;
    for (std::uint64_t i = first; i < first + count; ++i) batch.Put(family, DenseKey(i), value);
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  void Delete(std::uint64_t first, std::uint64_t count, ColumnFamily family = kFamily) {
    WriteBatch batch;
    for (std::uint64_t i = first; i < first + count; ++i) batch.Delete(family, DenseKey(i));
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  std::size_t Scan(std::size_t limit, bool is_forward = true, ColumnFamily family = kFamily) {
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(family, {.lower = "0", .upper = "9"});
    is_forward ? iterator->Seek({}) : iterator->SeekBefore({});
    std::size_t count = 0;
    while (iterator->Valid() && ++count < limit) is_forward ? iterator->Next() : iterator->Prev();
    EXPECT_TRUE(iterator->status().ok());
    return count;
  }
  std::uint64_t Statistic(const std::string& name) const {
    const auto all = engine_->Statistics();
    return std::map(all.begin(), all.end()).at(name);
  }
  static std::uint64_t Blocks(const ReadMeter& meter) {
    return meter.counts().block_cache_hits + meter.counts().block_reads;
  }

  testing::TemporaryDirectory directory_;
  BlockCache block_cache_{std::size_t{16} << 20};
  const std::unique_ptr<KvEngine> engine_ =
      OpenRocksEngine({.directory = directory_.path(), .block_cache = &block_cache_}).value();
};

TEST_F(ReadCacheTest, ARowStaysCachedThroughWrites) {
  Put(0, 1);
  ASSERT_TRUE(engine_->Get(kFamily, DenseKey(0)).ok());
  Put(0, 1, kFamily, "new");
  ASSERT_TRUE(engine_->Flush().ok());
  const ReadMeter meter;
  EXPECT_EQ(engine_->Get(kFamily, DenseKey(0)).value(), "new");
  EXPECT_EQ(Blocks(meter), 0u);
}

TEST_F(ReadCacheTest, AnIngestionInvalidatesOnlyItsOwnRange) {
  Put(0, 2000);
  ASSERT_TRUE(engine_->Flush().ok());
  for (const std::uint64_t row : {0U, 1500U})
    ASSERT_TRUE(engine_->Get(kFamily, DenseKey(row)).ok());
  EXPECT_EQ(Scan(500), 500U);
  const SstFile sst{kFamily, "ingested.sst"};
  const auto writer = engine_->NewSstWriter(sst).value();
  ASSERT_TRUE(writer->Put(DenseKey(1500), "ingested").ok() && writer->Finish().ok());
  ASSERT_TRUE(engine_->Ingest({sst}).ok());
  const ReadMeter meter;
  EXPECT_EQ(engine_->Get(kFamily, DenseKey(0)).value(), std::string(100, 'v'));
  EXPECT_EQ(Scan(500), 500U);
  EXPECT_EQ(Blocks(meter), 0U);
  EXPECT_EQ(engine_->Get(kFamily, DenseKey(1500)).value(), "ingested");
}

TEST_F(ReadCacheTest, RowsThatGrowAndShrinkStayRightAndWithinTheLimit) {
  block_cache_.Resize(std::size_t{2} << 20);
  EXPECT_TRUE(engine_->FindDamage().empty());
  SeededRandom random(1);
  std::vector<std::optional<std::string>> rows(500);
  for (int step = 0; step < 10'000; ++step) {
    const std::uint64_t row = random.Below(rows.size());
    if (random.OneIn(3)) {
      Put(row, 1, kFamily,
          rows[row].emplace(random.Below(5000), static_cast<char>('a' + step % 26)));
    }
    ASSERT_EQ(engine_->Get(kFamily, DenseKey(row)).value(), rows[row]) << "step " << step;
  }
  EXPECT_GT(Statistic("read_cache_bytes"), 128u << 10);
  EXPECT_LE(Statistic("read_cache_bytes"), 256u << 10);
}

TEST_F(ReadCacheTest, TheNewestVersionStaysCachedThroughWrites) {
  const auto newest = [this] {
    const auto snapshot = engine_->GetSnapshot();
    const auto cursor = snapshot->NewVersionCursor();
    cursor->Seek(DenseKey(0));
    return std::string(cursor->Valid() ? cursor->key() : "");
  };
  EXPECT_EQ(newest(), "");
  for (const std::uint64_t version : {2u, 1u, 3u}) Put(version, 1, ColumnFamily::kWrite);
  ASSERT_TRUE(engine_->Flush().ok());
  const ReadMeter meter;
  EXPECT_EQ(newest(), DenseKey(1));
  EXPECT_EQ(engine_->Get(ColumnFamily::kWrite, DenseKey(0)).value(), std::nullopt);
  EXPECT_EQ(Blocks(meter), 0u);
}

TEST_F(ReadCacheTest, ARepeatedScanReadsOnlyThePagesThatChanged) {
  Put(0, 2000);
  ASSERT_TRUE(engine_->Flush().ok());
  EXPECT_EQ(Scan(9999), 2000u);
  const ReadMeter meter;
  EXPECT_EQ(Scan(9999), 2000u);
  EXPECT_EQ(Blocks(meter), 0u);
  Delete(1000, 1);
  EXPECT_EQ(Scan(9999), 1999u);
  EXPECT_GT(meter.counts().keys_skipped, 0u);
  EXPECT_LT(meter.counts().keys_skipped, 200u);
}

TEST_F(ReadCacheTest, TheHeadOfAQueueCostsTheSameAtAnyAge) {
  constexpr std::uint64_t kItems = 2000;
  for (const bool is_forward : {true, false}) {
    const ColumnFamily family = is_forward ? kFamily : ColumnFamily::kWrite;
    const auto item = [&](std::uint64_t i) { return is_forward ? i : kItems - i; };
    for (std::uint64_t i = 0; i < kItems; ++i) {
      Put(item(i), 1, family);
      if (i >= 10) Delete(item(i - 10), 1, family);
      const ReadMeter meter;
      ASSERT_EQ(Scan(1, is_forward, family), 1u);
      ASSERT_LT(meter.counts().tombstones_skipped, 150u) << "item " << i;
    }
  }
}

TEST_F(ReadCacheTest, ItsMemoryIsPartOfTheBlockCacheAndShrinksWithIt) {
  Put(0, 3000, kFamily, std::string(1000, 'v'));
  Scan(9999);
  for (std::uint64_t i = 0; i < 3000; ++i) ASSERT_TRUE(engine_->Get(kFamily, DenseKey(i)).ok());
  EXPECT_LE(Statistic("read_cache_bytes"), 4u << 20);
  EXPECT_GT(Statistic("block_cache_bytes"), 3u << 20);
  block_cache_.Resize(std::size_t{1} << 20);
  EXPECT_TRUE(engine_->FindDamage().empty());
  EXPECT_LE(Statistic("read_cache_bytes"), 256u << 10);
  EXPECT_LE(Statistic("block_cache_bytes"), 1u << 20);
}

TEST_F(ReadCacheTest, AnIteratorThatLeavesTheCacheNoticesDroppedSsts) {
  SeededRandom random(1);
  std::string noise(1000, ' ');
  for (std::uint64_t i = 0; i < 2000; ++i) {
    for (char& byte : noise) byte = static_cast<char>(random.Below(256));
    Put(i, 1, kFamily, noise);
  }
  ASSERT_TRUE(engine_->Compact(kFamily, {}).ok());
  Scan(100);
  const auto snapshot = engine_->GetSnapshot();
  const auto iterator = snapshot->NewIterator(kFamily, {.lower = "0", .upper = "9"});
  iterator->Seek({});
  WriteBatch deletion;
  deletion.DeleteRange(kFamily, "0", "9");
  ASSERT_TRUE(engine_->DeleteRanges(deletion).ok());
  while (iterator->Valid()) iterator->Next();
  EXPECT_EQ(iterator->status().code(), Code::kOutOfRange);
  EXPECT_EQ(Scan(9999), 0u);
}

TEST_F(ReadCacheTest, ADeadSpanEndsAtTheFirstVersionOfAKeyThatWasWrittenSince) {
  constexpr ColumnFamily kWrite = ColumnFamily::kWrite;
  const auto before = engine_->GetSnapshot();
  Put(0, 1, kWrite);
  const auto reader = engine_->GetSnapshot();
  Put(42, 1, kWrite);
  reader->dead_spans()->Add(kWrite, "0", "9", /*since=*/5);
  const auto after = engine_->GetSnapshot();
  EXPECT_EQ(after->dead_spans()->EndOf(kWrite, "0", 5), "100010");
  EXPECT_EQ(after->dead_spans()->BeginOf(kWrite, "9", 5), "100010" + std::string(8, '\xff') + '\0');
  EXPECT_EQ(after->dead_spans()->EndOf(kWrite, "0", 4), std::nullopt);
  EXPECT_EQ(before->dead_spans()->EndOf(kWrite, "0", 5), std::nullopt);
}

TEST_F(ReadCacheTest, ASnapshotOlderThanTheRecentWritesAddsNothing) {
  const auto old = engine_->GetSnapshot();
  Put(0, 1);
  Put(100, 20'000);
  old->dead_spans()->Add(kFamily, DenseKey(0), DenseKey(50), 0);
  EXPECT_EQ(engine_->GetSnapshot()->dead_spans()->EndOf(kFamily, DenseKey(0), 0), std::nullopt);
}

TEST_F(ReadCacheTest, MergedDeadSpansStillServeAReaderThatIsSlightlyBehind) {
  const auto snapshot = engine_->GetSnapshot();
  const DeadSpans& spans = *snapshot->dead_spans();
  for (std::uint64_t i = 0; i < 1000; ++i) spans.Add(kFamily, DenseKey(0), DenseKey(i + 1), i);
  EXPECT_LT(Statistic("read_cache_bytes"), 8000u);
  EXPECT_EQ(spans.EndOf(kFamily, DenseKey(0), 990), DenseKey(991));
  EXPECT_EQ(spans.EndOf(kFamily, DenseKey(0), 500), std::nullopt);
}

// Compares old and new snapshots with a model. The keys are dense, and are written, deleted and
// scanned in runs, so that pages and gaps form.
class DenseModelChecker {
 public:
  DenseModelChecker(testing::EngineKind kind, std::uint64_t seed)
      : engine_(kind),
        random_(seed),
        family_(seed % 2 == 0 ? ColumnFamily::kDefault : ColumnFamily::kWrite) {}

  void Step() {
    if (snapshots_.empty() || random_.OneIn(6)) Write();
    const auto& [snapshot, records] = snapshots_[random_.Below(snapshots_.size())];
    CompareScan(*snapshot, records);
    for (int i = 0; i < 8; ++i) CompareLookup(*snapshot, records);
  }

 private:
  using Records = std::map<std::string, std::string>;
  static constexpr std::uint64_t kKeys = 300;

  std::string AnyKey() { return DenseKey(random_.Below(kKeys)); }

  void Write() {
    WriteBatch batch;
    const std::uint64_t first = random_.Below(kKeys);
    const std::uint64_t end = first + (random_.OneIn(3) ? random_.Below(100) : 1);
    const std::uint64_t kind = random_.Below(20);
    if (kind == 0) batch.DeleteRange(family_, DenseKey(first), DenseKey(end));
    for (std::uint64_t i = first; kind > 0 && i < end; ++i) {
      const std::size_t bytes = random_.OneIn(100) ? 5000 : random_.Below(600);
      kind < 8 ? batch.Delete(family_, DenseKey(i))
               : batch.Put(family_, DenseKey(i), std::string(bytes, 'v'));
    }
    engine_.Write(batch);
    model_.Apply(batch);
    snapshots_.emplace_back(engine_->GetSnapshot(), model_.of(family_));
    if (snapshots_.size() > 3) snapshots_.pop_front();
  }

  void CompareLookup(const Snapshot& snapshot, const Records& records) {
    const std::string key = AnyKey();
    ASSERT_EQ(snapshot.Get(family_, key).value(),
              records.contains(key) ? std::optional(records.at(key)) : std::nullopt);
    if (family_ != ColumnFamily::kWrite) return;
    const auto cursor = snapshot.NewVersionCursor();
    cursor->Seek(key);
    const auto end = records.lower_bound(key.substr(0, key.size() - kVersionBytes) + '9');
    for (auto expected = records.lower_bound(key); expected != end; ++expected, cursor->Next()) {
      ASSERT_TRUE(cursor->Valid());
      ASSERT_EQ(cursor->key(), expected->first);
      ASSERT_EQ(cursor->value(), expected->second);
    }
    ASSERT_FALSE(cursor->Valid());
  }

  void CompareScan(const Snapshot& snapshot, const Records& records) {
    const Bounds bounds = {.lower = random_.OneIn(2) ? AnyKey() : "",
                           .upper = random_.OneIn(2) ? AnyKey() : "9",
                           .is_bulk = random_.OneIn(5)};
    const auto iterator = snapshot.NewIterator(family_, bounds);
    auto expected = records.end();
    bool is_forward = !random_.OneIn(3);
    for (std::uint64_t left = random_.Below(100); left > 0; --left) {
      if (random_.OneIn(40)) is_forward = !is_forward;
      if (!iterator->Valid() || random_.OneIn(40)) {
        const std::string key = AnyKey();
        is_forward ? iterator->Seek(key) : iterator->SeekBefore(key);
        expected = records.lower_bound(is_forward ? std::max(key, bounds.lower)
                                                  : std::min(key, bounds.upper));
      } else {
        is_forward ? iterator->Next() : iterator->Prev();
        if (is_forward) ++expected;
      }
      if (!is_forward) expected = expected == records.begin() ? records.end() : std::prev(expected);
      ASSERT_TRUE(iterator->status().ok());
      ASSERT_EQ(iterator->Valid(), expected != records.end() && expected->first >= bounds.lower &&
                                       expected->first < bounds.upper);
      if (!iterator->Valid()) continue;
      ASSERT_EQ(iterator->key(), expected->first);
      ASSERT_EQ(iterator->value(), expected->second);
    }
  }

  testing::EngineUnderTest engine_;
  SeededRandom random_;
  const ColumnFamily family_;
  testing::Model model_;
  std::deque<std::pair<std::unique_ptr<const Snapshot>, Records>> snapshots_;
};

TEST(ReadCacheRandom, SnapshotsOfEveryAgeMatchTheModel) {
  const std::uint64_t first = testing::FromEnvironment("RUTILE_SEED", 1);
  const std::uint64_t seeds = 2 * testing::FromEnvironment("RUTILE_TEST_SCALE", 1);
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    for (const auto kind : {testing::EngineKind::kMemory, testing::EngineKind::kRocks}) {
      SCOPED_TRACE("RUTILE_SEED=" + std::to_string(seed) + ", " + ToString(kind));
      const Buggify buggify(seed, kind == testing::EngineKind::kMemory ? 100 : 0);
      DenseModelChecker checker(kind, seed);
      for (int i = 0; i < 800; ++i) ASSERT_NO_FATAL_FAILURE(checker.Step());
    }
  }
}

}  // namespace
}  // namespace rutile::engine
