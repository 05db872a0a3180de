#include "placement/cluster/route_table.h"

#include <gtest/gtest.h>

#include "base/random.h"

namespace rutile::placement {
namespace {

Route MakeRoute(std::uint64_t id, std::string start, std::string end, std::uint64_t version,
                std::uint64_t term, std::uint64_t leader = 0) {
  Route route;
  route.region = {.id = RegionId(id),
                  .start_key = std::move(start),
                  .end_key = std::move(end),
                  .epoch = {.conf_version = 1, .version = version},
                  .peers = {{PeerId(1), StoreId(1)}, {PeerId(2), StoreId(2)}}};
  route.term = Term(term);
  if (leader != 0) route.leader = store::Peer{PeerId(leader), StoreId(leader)};
  return route;
}

TEST(RouteTable, FindsTheRegionOfAKey) {
  RouteTable table;
  EXPECT_FALSE(table.Find("a"));
  EXPECT_TRUE(table.Update(MakeRoute(2, "", "m", 2, 1)));
  EXPECT_TRUE(table.Update(MakeRoute(3, "m", "", 2, 1)));
  EXPECT_EQ(table.Find("")->region.id, RegionId(2));
  EXPECT_EQ(table.Find("l\xff")->region.id, RegionId(2));
  EXPECT_EQ(table.Find("m")->region.id, RegionId(3));
  EXPECT_EQ(table.Find("\xff")->region.id, RegionId(3));
  EXPECT_EQ(table.FindBefore("m")->region.id, RegionId(2));
  EXPECT_FALSE(table.FindBefore("a"));
  EXPECT_EQ(table.Find(RegionId(3))->region.start_key, "m");
}

TEST(RouteTable, PreviousRegionIsNeverBeyondAGap) {
  RouteTable table;
  EXPECT_TRUE(table.Update(MakeRoute(2, "", "c", 3, 1)));
  EXPECT_TRUE(table.Update(MakeRoute(4, "m", "p", 3, 1)));
  EXPECT_FALSE(table.FindBefore("m"));
  EXPECT_TRUE(table.Update(MakeRoute(3, "c", "m", 3, 1)));
  EXPECT_EQ(table.FindBefore("m")->region.id, RegionId(3));
  EXPECT_FALSE(table.FindBefore("x")) << "no known region contains the key";
}

TEST(RouteTable, HigherTermDeterminesTheLeader) {
  RouteTable table;
  EXPECT_TRUE(table.Update(MakeRoute(2, "", "", 1, 5, 1)));
  EXPECT_FALSE(table.Update(MakeRoute(2, "", "", 1, 4, 2))) << "a late report of an old leader";
  EXPECT_FALSE(table.Update(MakeRoute(2, "", "", 1, 5, 1))) << "nothing new";
  EXPECT_TRUE(table.Update(MakeRoute(2, "", "", 1, 6, 2)));
  EXPECT_EQ(table.Find("x")->leader->id, PeerId(2));
}

TEST(RouteTable, ASplitReplacesWhatItOverlaps) {
  RouteTable table;
  EXPECT_TRUE(table.Update(MakeRoute(2, "", "", 1, 1, 1)));
  EXPECT_TRUE(table.Update(MakeRoute(3, "m", "", 2, 1, 1)));
  EXPECT_EQ(table.Find("a")->region.id, RegionId(2)) << "the new left half is not yet reported";
  EXPECT_EQ(table.Find("a")->region.end_key, "m");
  EXPECT_EQ(table.Find("a")->region.epoch.version, 1u);
  EXPECT_TRUE(table.Find("a")->is_trimmed);
  EXPECT_FALSE(table.Update(MakeRoute(2, "", "", 1, 9, 1)))
      << "older than the split, whatever the term";
  EXPECT_TRUE(table.Update(MakeRoute(2, "", "m", 2, 1, 1)));
  EXPECT_FALSE(table.Find("a")->is_trimmed);
  EXPECT_EQ(table.Find("a")->region.id, RegionId(2));
  EXPECT_EQ(table.size(), 2u);
}

// Reports of splits arrive in any order, late and duplicated.
TEST(RouteTable, NeverLeavesAKeyWithoutARegion) {
  SeededRandom random(3);
  for (int run = 0; run < 200; ++run) {
    std::vector<Route> current = {MakeRoute(2, "", "", 1, 1, 1)}, reports = current;
    for (std::uint64_t id = 3; id < 12; ++id) {
      Route& parent = current[random.Below(current.size())];
      const char low = parent.region.start_key.empty() ? 'a' : parent.region.start_key[0];
      const char high = parent.region.end_key.empty() ? 'z' : parent.region.end_key[0];
      if (high - low < 2) continue;
      const std::string key(1, static_cast<char>(low + 1 +
                                                 static_cast<char>(random.Below(
                                                     static_cast<std::uint64_t>(high - low - 1)))));
      ++parent.region.epoch.version;
      Route child = parent;
      child.region.id = RegionId(id);
      child.region.end_key = key;
      parent.region.start_key = key;
      reports.push_back(child);
      reports.push_back(parent);
      current.push_back(child);
    }
    RouteTable table;
    table.Update(reports.front());
    for (int i = 0; i < 30; ++i) {
      table.Update(reports[random.Below(reports.size())]);
      std::string covered;
      for (const Route& route : table.Scan("", "", 0)) {
        ASSERT_EQ(route.region.start_key, covered);
        covered = route.region.end_key;
        if (covered.empty()) break;
      }
      ASSERT_EQ(covered, "") << "up to the end";
    }
    for (const Route& route : current) table.Update(route);
    EXPECT_EQ(table.size(), current.size());
    for (const Route& route : current) EXPECT_EQ(table.Find(route.region.id), route);
  }
}

TEST(RouteTable, ScansInOrderOfKeys) {
  RouteTable table;
  for (const char c : std::string("dacb")) {
    const char next = static_cast<char>(c + 1);
    table.Update(
        MakeRoute(static_cast<std::uint64_t>(c), std::string(1, c), std::string(1, next), 1, 1));
  }
  const auto ids = [](const std::vector<Route>& routes) {
    std::string out;
    for (const Route& route : routes) out += static_cast<char>(route.region.id.value());
    return out;
  };
  EXPECT_EQ(ids(table.Scan("", "", 0)), "abcd");
  EXPECT_EQ(ids(table.Scan("bb", "", 0)), "bcd");
  EXPECT_EQ(ids(table.Scan("b", "d", 0)), "bc");
  EXPECT_EQ(ids(table.Scan("", "", 2)), "ab");
}

}  // namespace
}  // namespace rutile::placement
