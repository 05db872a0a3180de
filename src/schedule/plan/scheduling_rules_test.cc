#include "schedule/plan/scheduling_rules.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/random.h"

namespace rutile::schedule {
namespace {

SchedulingRules ExampleRules() {
  return {.pauses = {{"p", {.ranges = {{"a", "b"}}, .expires_at_ms = 100, .index = 2}}},
          .groups = {{"g", {.index = 120, .overrides = true}}},
          .merge_limit = 0};
}

TEST(SchedulingRules, HaveGoldenBytes) {
  const std::string golden(
      "\1\1\0"
      "\1\1p\x64\2\1\1a\1b"
      "\1\1g\x78\1",
      18);
  EXPECT_EQ(EncodeSchedulingRules(ExampleRules()), golden);
  EXPECT_EQ(DecodeSchedulingRules(golden), ExampleRules());
  for (std::size_t size = 0; size < golden.size(); ++size) {
    EXPECT_EQ(DecodeSchedulingRules(golden.substr(0, size)), std::nullopt) << size;
  }
}

TEST(SchedulingRules, IsolationRulesFollowWhatEarlierVersionsWrite) {
  SchedulingRules rules = ExampleRules();
  rules.isolations["i"] = {.ranges = {{"m", "n"}, {"n", ""}}, .index = 3};
  const std::string earlier = EncodeSchedulingRules(ExampleRules());
  const std::string golden = earlier + std::string("\1i\3\2\1m\1n\1n\0", 11);
  EXPECT_EQ(EncodeSchedulingRules(rules), golden);
  EXPECT_EQ(DecodeSchedulingRules(golden), rules);
  for (std::size_t size = earlier.size() + 1; size < golden.size(); ++size) {
    EXPECT_EQ(DecodeSchedulingRules(golden.substr(0, size)), std::nullopt) << size;
  }
  EXPECT_EQ(IsolationBoundaries(rules.isolations), (std::set<std::string>{"m", "n"}));
}

TEST(SchedulingRules, ExpiredPausesAndDamagedValuesAreIgnored) {
  placement::EtcdStore etcd;
  engine::WriteBatch changes;
  etcd.PutUnversioned(SchedulingRules::kKey, EncodeSchedulingRules(ExampleRules()), changes);
  EXPECT_EQ(ReadSchedulingRules(etcd, 99), ExampleRules());
  EXPECT_TRUE(ReadSchedulingRules(etcd, 100).pauses.empty());
  etcd.PutUnversioned(SchedulingRules::kKey, "damaged", changes);
  EXPECT_EQ(ReadSchedulingRules(etcd, 0), SchedulingRules());
}

TEST(SchedulingRules, ExactlyTheRegionsThatOverlapAPauseArePaused) {
  const std::vector<std::string> boundaries = {"", "c", "e", "f", "h", ""};
  std::vector<placement::Route> routes(boundaries.size() - 1);
  for (std::size_t i = 0; i < routes.size(); ++i) {
    routes[i].region.start_key = boundaries[i];
    routes[i].region.end_key = boundaries[i + 1];
  }
  for (std::uint64_t seed = 0; seed < 500; ++seed) {
    SeededRandom random(seed);
    const auto key = [&random] {
      const std::uint64_t letter = random.Next() % 10;
      return std::string(letter == 0 ? 0 : 1, static_cast<char>('a' + letter));
    };
    SchedulingRules rules;
    std::vector<KeyRange>& ranges = rules.pauses["p"].ranges;
    for (int i = 0; i < 3; ++i) ranges.push_back({.lower = key(), .upper = key()});
    std::erase_if(ranges, [](const KeyRange& range) { return range.empty(); });
    std::vector<std::uint32_t> expected;
    for (std::uint32_t i = 0; i < routes.size(); ++i) {
      const KeyRange region{.lower = boundaries[i], .upper = boundaries[i + 1]};
      const auto overlaps = [&](const KeyRange& range) { return !range.Intersect(region).empty(); };
      if (std::ranges::any_of(ranges, overlaps)) expected.push_back(i);
    }
    ASSERT_EQ(FindPausedRegions(rules, routes), expected) << "seed " << seed;
  }
}

}  // namespace
}  // namespace rutile::schedule
