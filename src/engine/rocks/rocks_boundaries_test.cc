// Tests that an ingested SST goes directly to the bottommost level, between its neighbors.

#include "engine/rocks/rocks_boundaries.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "engine/rocks/rocks_engine.h"
#include "engine/testing/engines.h"

namespace rutile::engine {
namespace {

class FixedBoundaries final : public KeyBoundaries {
 public:
  std::vector<std::string> Between(std::string_view first, std::string_view last) const override {
    std::vector<std::string> keys;
    for (const char* key : {"b", "c"}) {
      if (first < key && key <= last) keys.emplace_back(key);
    }
    return keys;
  }
};

// Returns the number of SSTs at `level` in the default column family.
std::uint64_t FilesAt(const KvEngine& engine, int level) {
  const auto numbers = engine.Statistics();
  const std::map<std::string, std::uint64_t> by_name(numbers.begin(), numbers.end());
  return by_name.at("default_level" + std::to_string(level) + "_files");
}

// Returns two megabytes of incompressible records.
std::vector<std::pair<std::string, std::string>> RecordsOf(const std::string& prefix) {
  SeededRandom random(1);
  std::vector<std::pair<std::string, std::string>> records;
  for (int i = 0; i < 32; ++i) {
    std::string value;
    while (value.size() < (64 << 10)) value += static_cast<char>(random.Below(256));
    records.emplace_back(prefix + std::to_string(100 + i), std::move(value));
  }
  return records;
}

TEST(RocksBoundaries, AnIngestedSstFitsBetweenItsNeighbors) {
  const testing::TemporaryDirectory directory;
  for (const bool has_boundaries : {false, true}) {
    const std::string name = has_boundaries ? "with" : "without";
    const auto engine = OpenRocksEngine({.directory = directory.path() + "/" + name}).value();
    if (has_boundaries) engine->SetBoundaries(std::make_shared<FixedBoundaries>());
    WriteBatch batch;
    for (const std::string prefix : {"a", "c"}) {
      for (auto& [key, value] : RecordsOf(prefix)) batch.Put(ColumnFamily::kDefault, key, value);
    }
    ASSERT_TRUE(engine->Write(batch).ok());
    ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
    ASSERT_EQ(FilesAt(*engine, 6), has_boundaries ? 2u : 1u);

    const SstFile sst{ColumnFamily::kDefault, "table-" + name};
    const auto writer = engine->NewSstWriter(sst).value();
    for (const auto& [key, value] : RecordsOf("b")) ASSERT_TRUE(writer->Put(key, value).ok());
    ASSERT_TRUE(writer->Finish().ok());
    ASSERT_TRUE(engine->Ingest({sst}).ok());
    EXPECT_EQ(FilesAt(*engine, 6), has_boundaries ? 3u : 1u);
  }
}

TEST(RocksBoundaries, RawColumnFamiliesShareNoCompactedSst) {
  const testing::TemporaryDirectory directory;
  const auto engine = OpenRocksEngine({.directory = directory.path()}).value();
  WriteBatch batch;
  for (const char* key : {"x1", "x2", "y1", "z1"}) batch.Put(ColumnFamily::kDefault, key, "v");
  ASSERT_TRUE(engine->Write(batch).ok());
  ASSERT_TRUE(engine->Compact(ColumnFamily::kDefault, {}).ok());
  EXPECT_EQ(FilesAt(*engine, 6), 3u);
}

}  // namespace
}  // namespace rutile::engine
