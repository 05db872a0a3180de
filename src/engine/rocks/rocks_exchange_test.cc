// Tests that builds with different versions of RocksDB can take turns on one database.
// tests/portability/run gives them the same RUTILE_EXCHANGE_DIRECTORY. Without that variable, this
// build takes all turns itself.

#include <fmt/core.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <string>

#include "engine/rocks/rocks_engine.h"
#include "env/testing/temporary_directory.h"

namespace rutile::engine {
namespace {

constexpr int kKeysPerGeneration = 2000;
constexpr ColumnFamily kExchangedFamilies[] = {ColumnFamily::kDefault, ColumnFamily::kWrite,
                                               ColumnFamily::kLock};

// The generations are interleaved, so that compactions merge the SSTs of different builds.
std::string ExchangedKey(int generation, int i) {
  return fmt::format("key-{:08}-{:08}", i, generation);
}

void ExpectGenerations(KvEngine& engine, int generations) {
  EXPECT_TRUE(engine.FindDamage().empty());
  for (const ColumnFamily family : kExchangedFamilies) {
    for (int generation = 0; generation < generations; ++generation) {
      for (int i = 0; i < kKeysPerGeneration; ++i) {
        const std::string key = ExchangedKey(generation, i);
        ASSERT_EQ(engine.Get(family, key).value(), "value of " + key);
      }
    }
  }
}

void FlushGeneration(KvEngine& engine, ColumnFamily family, int generation) {
  WriteBatch batch;
  for (int i = 0; i < kKeysPerGeneration; ++i) {
    batch.Put(family, ExchangedKey(generation, i), "value of " + ExchangedKey(generation, i));
  }
  batch.Put(ColumnFamily::kMeta, "generations", std::to_string(generation + 1));
  ASSERT_TRUE(engine.Write(batch).ok());
  ASSERT_TRUE(engine.Flush().ok());
}

void IngestGeneration(KvEngine& engine, ColumnFamily family, int generation) {
  const SstFile sst{family, fmt::format("{}-{}.sst", ToString(family), generation)};
  const auto writer = engine.NewSstWriter(sst).value();
  for (int i = 0; i < kKeysPerGeneration; ++i) {
    const std::string key = ExchangedKey(generation, i);
    ASSERT_TRUE(writer->Put(key, "value of " + key).ok());
  }
  ASSERT_TRUE(writer->Finish().ok());
  ASSERT_TRUE(engine.Ingest({sst}).ok());
}

TEST(RocksExchange, EachTurnReadsTheCompactedIngestedAndFlushedSstsOfEarlierTurns) {
  const rutile::testing::TemporaryDirectory own;
  const char* shared = std::getenv("RUTILE_EXCHANGE_DIRECTORY");
  const std::string directory = std::string(shared == nullptr ? own.path() : shared) + "/kv";
  for (int turn = 0; turn < 2; ++turn) {
    const auto engine = OpenRocksEngine({.directory = directory}).value();
    const int found =
        std::stoi(engine->Get(ColumnFamily::kMeta, "generations").value().value_or("0"));
    fmt::print("found {} generations\n", found);
    ASSERT_GE(found, 2 * turn);
    ExpectGenerations(*engine, found);
    for (const ColumnFamily family : kExchangedFamilies) {
      ASSERT_TRUE(engine->Compact(family, {}).ok());
      IngestGeneration(*engine, family, found);
      FlushGeneration(*engine, family, found + 1);
    }
  }
}

}  // namespace
}  // namespace rutile::engine
