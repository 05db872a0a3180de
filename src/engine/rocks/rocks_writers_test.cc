// Tests the RocksDB engine with concurrent writers, as the apply pool has them.

#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "codec/keys.h"
#include "engine/rocks/rocks_engine.h"
#include "env/testing/temporary_directory.h"

namespace rutile::engine {
namespace {

// Each writer stands for one region, and writes to one of the three data column families.
constexpr std::size_t kConcurrentWriters = 4;
constexpr std::size_t kBatchesOfAWriter = 1500;

ColumnFamily FamilyOfWriter(std::size_t writer) { return kAllColumnFamilies[writer % 3]; }
std::string PositionKeyOfWriter(std::size_t writer) {
  return codec::AppliedKey(RegionId(writer + 1));
}
std::string KeyOfWriter(std::size_t writer, std::size_t batch) {
  return std::to_string(batch) + " of writer " + std::to_string(writer);
}

// Returns the engine's sequence number after each batch, as log compaction records it.
std::vector<std::uint64_t> WriteNumberedBatches(KvEngine& engine, std::size_t writer) {
  std::vector<std::uint64_t> sequences;
  for (std::size_t n = 0; n < kBatchesOfAWriter; ++n) {
    WriteBatch batch;
    batch.Put(FamilyOfWriter(writer), KeyOfWriter(writer, n), std::string(200, 'x'));
    batch.Put(ColumnFamily::kMeta, PositionKeyOfWriter(writer), std::to_string(n));
    EXPECT_TRUE(engine.Write(batch).ok());
    sequences.push_back(engine.WrittenSequence());
    EXPECT_EQ(engine.Get(ColumnFamily::kMeta, PositionKeyOfWriter(writer)).value(),
              std::to_string(n));
  }
  return sequences;
}

TEST(RocksWriters, EachWriterRecoversAPrefixThatCoversTheDurableSequence) {
  const rutile::testing::TemporaryDirectory directory;
  const RocksOptions options{
      .directory = directory.path(), .write_buffer_bytes = 64 << 10, .background_jobs = 16};
  std::unique_ptr<KvEngine> engine = OpenRocksEngine(options).value();
  std::array<std::vector<std::uint64_t>, kConcurrentWriters> sequences;
  std::array<std::thread, kConcurrentWriters> threads;
  for (std::size_t i = 0; i < kConcurrentWriters; ++i) {
    threads[i] = std::thread([&, i] { sequences[i] = WriteNumberedBatches(*engine, i); });
  }
  for (std::thread& thread : threads) thread.join();
  const std::uint64_t durable = engine->DurableSequence();
  ASSERT_GT(durable, 0u);

  engine = nullptr;  // Closing does not flush.
  engine = OpenRocksEngine(options).value();
  for (std::size_t i = 0; i < kConcurrentWriters; ++i) {
    const auto position = engine->Get(ColumnFamily::kMeta, PositionKeyOfWriter(i)).value();
    const std::size_t recovered = position ? std::stoul(*position) + 1 : 0;
    for (std::size_t n = 0; n < kBatchesOfAWriter; ++n) {
      const bool exists = engine->Get(FamilyOfWriter(i), KeyOfWriter(i, n)).value().has_value();
      ASSERT_EQ(exists, n < recovered) << KeyOfWriter(i, n);
      ASSERT_TRUE(exists || sequences[i][n] > durable) << KeyOfWriter(i, n);
    }
  }
}

}  // namespace
}  // namespace rutile::engine
