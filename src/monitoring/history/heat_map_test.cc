#include "monitoring/history/heat_map.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

namespace rutile::monitoring {
namespace {

// Returns a thousand keys with one request a second each.
KeyRates EvenRates(const std::string& prefix) {
  KeyRates rates;
  for (int i = 1000; i < 2000; ++i) rates[prefix + std::to_string(i)] = 1;
  return rates;
}

TEST(KeyLoad, KeepsTheTotalAndTheHotKeyInBoundedSpace) {
  KeyRates rates = EvenRates("k");
  rates["k1500"] = 4001;
  const KeyLoad load = KeyLoad::Summarize(rates, /*min_hot_rate=*/5);
  EXPECT_EQ(load.hot, (KeyRates{{"k1500", 4001}}));
  EXPECT_EQ(load.points.size(), KeyLoad::kMaxPoints);
  EXPECT_NEAR(load.total(), 5000, 0.01);
  EXPECT_NEAR(KeyLoad::Mean({load, {}}).total(), 2500, 0.01);
}

TEST(KeyLoad, NeitherALongPrefixNorARareKeyIsHot) {
  const KeyLoad load = KeyLoad::Summarize(EvenRates(std::string(200, 'p')), /*min_hot_rate=*/0);
  EXPECT_TRUE(load.hot.empty());
  EXPECT_EQ(load.points.begin()->first.size(), KeyLoad::kMaxKeyBytes);
  EXPECT_TRUE(KeyLoad::Summarize({{"k", 2}}, /*min_hot_rate=*/5).hot.empty());
}

TEST(HeatMap, GivesAHotKeyItsOwnRowAndKeepsGaps) {
  KeyRates rates = EvenRates("k");
  const KeyLoad even = KeyLoad::Summarize(rates, /*min_hot_rate=*/5);
  rates["k1500x"] = 4000;
  const HeatMap map = HeatMap::Build(
      {even, std::nullopt, KeyLoad::Summarize(rates, /*min_hot_rate=*/5)}, {"", "z"});
  const auto hot = std::ranges::find(map.rows, true, &HeatMap::Row::is_key);
  ASSERT_NE(hot, map.rows.end());
  EXPECT_EQ(hot->start, "k1500x");
  EXPECT_THAT(hot->values, ::testing::ElementsAre(0, std::nullopt, 4000));
  EXPECT_THAT(map.rows.back().values, ::testing::ElementsAre(0, std::nullopt, 0));
  EXPECT_NEAR(map.hot_keys.at("k1500x") / map.mean_rate, 2.0 / 3, 0.001);
  for (const HeatMap::Row& row : map.rows) EXPECT_LT(row.values[0], 100) << row.start;
}

TEST(HeatMap, HasFewRowsForManyRegions) {
  std::vector<std::string> boundaries = {""};
  for (int i = 100'000; i < 200'000; ++i) boundaries.push_back(std::to_string(i));
  EXPECT_EQ(HeatMap::Build({KeyLoad()}, boundaries).rows.size(), HeatMap::kRowsPerSource);
}

}  // namespace
}  // namespace rutile::monitoring
