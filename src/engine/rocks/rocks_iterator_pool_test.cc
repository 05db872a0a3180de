// Tests the reuse of RocksDB's iterators through the engine.

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>

#include "base/random.h"
#include "engine/read_meter.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/testing/engines.h"

namespace rutile::engine {
namespace {

class IteratorPoolTest : public ::testing::Test {
 protected:
  static constexpr ColumnFamily kFamily = ColumnFamily::kWrite;
  static constexpr std::uint64_t kKeys = 40;

  IteratorPoolTest() {
    WriteAll('a');
    EXPECT_TRUE(engine_->Compact(kFamily, {}).ok());
  }

  static std::string Key(std::uint64_t number) {
    return std::to_string(100 + number) + std::string(kVersionBytes, '0');
  }
  // The values are too large for the read cache, so every read needs a RocksDB iterator.
  void WriteAll(char filler) {
    WriteBatch batch;
    for (std::uint64_t i = 0; i < kKeys; ++i) batch.Put(kFamily, Key(i), std::string(5000, filler));
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  static char FillerIn(const Snapshot& snapshot) {
    const auto cursor = snapshot.NewVersionCursor();
    cursor->Seek(Key(0));
    return cursor->Valid() ? cursor->value().front() : '?';
  }
  std::size_t CountSsts() const {
    std::size_t count = 0;
    for (const auto& file : std::filesystem::directory_iterator(directory_.path())) {
      if (file.path().extension() == ".sst") ++count;
    }
    return count;
  }

  testing::TemporaryDirectory directory_;
  const std::unique_ptr<KvEngine> engine_ =
      OpenRocksEngine({.directory = directory_.path()}).value();
};

TEST_F(IteratorPoolTest, TheNextReaderContinuesInTheSameBlock) {
  EXPECT_EQ(FillerIn(*engine_->GetSnapshot()), 'a');
  const auto blocks_read = [this] {
    const ReadMeter meter;
    EXPECT_EQ(FillerIn(*engine_->GetSnapshot()), 'a');
    return meter.counts().block_cache_hits;
  };
  const std::uint64_t with_reuse = blocks_read();
  EXPECT_TRUE(engine_->FindDamage().empty());  // This clears the pool.
  EXPECT_LT(with_reuse, blocks_read());
}

TEST_F(IteratorPoolTest, AReusedIteratorHasTheBoundsOfItsNewReader) {
  SeededRandom random(1);
  for (int round = 0; round < 300; ++round) {
    const std::uint64_t begin = random.Below(kKeys);
    const std::uint64_t end = begin + random.Below(kKeys - begin + 1);
    const auto snapshot = engine_->GetSnapshot();
    const auto iterator = snapshot->NewIterator(
        kFamily, {.lower = begin == 0 ? "" : Key(begin), .upper = end == kKeys ? "" : Key(end)});
    const bool is_forward = random.OneIn(2);
    is_forward ? iterator->Seek({}) : iterator->SeekBefore({});
    // Some readers leave the iterator in the middle of their range.
    const std::uint64_t wanted = random.Below(kKeys);
    for (std::uint64_t i = 0; i <= wanted; ++i) {
      ASSERT_EQ(iterator->Valid(), i < end - begin) << "round " << round;
      if (!iterator->Valid()) break;
      ASSERT_EQ(iterator->key(), Key(is_forward ? begin + i : end - 1 - i)) << "round " << round;
      is_forward ? iterator->Next() : iterator->Prev();
    }
    ASSERT_TRUE(iterator->status().ok());
  }
}

TEST_F(IteratorPoolTest, EachSnapshotKeepsItsOwnData) {
  const auto older = engine_->GetSnapshot();
  EXPECT_EQ(FillerIn(*older), 'a');
  WriteAll('b');
  EXPECT_EQ(FillerIn(*engine_->GetSnapshot()), 'b');
  EXPECT_EQ(FillerIn(*older), 'a');
  EXPECT_EQ(FillerIn(*engine_->GetSnapshot()), 'b');
}

TEST_F(IteratorPoolTest, AnOldSnapshotPinsNoSstsAfterItsReads) {
  const std::size_t ssts = CountSsts();
  for (const bool reads_before_the_write : {true, false}) {
    const auto older = engine_->GetLastingSnapshot();
    if (!reads_before_the_write) WriteAll('a');
    EXPECT_EQ(FillerIn(*older), 'a');
    if (reads_before_the_write) WriteAll('a');
    ASSERT_TRUE(engine_->Compact(kFamily, {}).ok());
    EXPECT_EQ(CountSsts(), ssts);
  }
}

}  // namespace
}  // namespace rutile::engine
