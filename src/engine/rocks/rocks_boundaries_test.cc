// That a table taken in goes straight to the lowest level, beside its neighbours.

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

class FixedBorders final : public Borders {
 public:
  std::vector<std::string> Between(std::string_view first, std::string_view last) const override {
    std::vector<std::string> keys;
    for (const char* key : {"b", "c"}) {
      if (first < key && key <= last) keys.emplace_back(key);
    }
    return keys;
  }
};

// Of the family that all is written to.
std::uint64_t FilesAt(const KvEngine& engine, int level) {
  const auto numbers = engine.Statistics();
  const std::map<std::string, std::uint64_t> by_name(numbers.begin(), numbers.end());
  return by_name.at("default_level" + std::to_string(level) + "_files");
}

// Two megabytes that no compression makes less.
std::vector<std::pair<std::string, std::string>> RecordsOf(const std::string& part) {
  SeededRandom random(1);
  std::vector<std::pair<std::string, std::string>> records;
  for (int i = 0; i < 32; ++i) {
    std::string value;
    while (value.size() < (64 << 10)) value += static_cast<char>(random.Below(256));
    records.emplace_back(part + std::to_string(100 + i), std::move(value));
  }
  return records;
}

TEST(RocksBorders, ATableFindsItsPlaceBetweenNeighbours) {
  const testing::TemporaryDirectory directory;
  for (const bool has_borders : {false, true}) {
    const std::string name = has_borders ? "with" : "without";
    const auto engine = OpenRocksEngine({.directory = directory.path() + "/" + name}).value();
    if (has_borders) engine->SetBorders(std::make_shared<FixedBorders>());
    WriteBatch batch;
    for (const std::string part : {"a", "c"}) {
      for (auto& [key, value] : RecordsOf(part)) batch.Put(Family::kDefault, key, value);
    }
    ASSERT_TRUE(engine->Write(batch).ok());
    ASSERT_TRUE(engine->Compact(Family::kDefault, {}).ok());
    ASSERT_EQ(FilesAt(*engine, 6), has_borders ? 2u : 1u);

    const Table table{Family::kDefault, "table-" + name};
    const auto writer = engine->NewTable(table).value();
    for (const auto& [key, value] : RecordsOf("b")) ASSERT_TRUE(writer->Put(key, value).ok());
    ASSERT_TRUE(writer->Finish().ok());
    ASSERT_TRUE(engine->Ingest({table}).ok());
    EXPECT_EQ(FilesAt(*engine, 6), has_borders ? 3u : 1u);
  }
}

}  // namespace
}  // namespace rutile::engine
