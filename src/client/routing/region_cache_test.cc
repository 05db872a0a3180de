#include "client/routing/region_cache.h"

#include <gtest/gtest.h>

#include <string>

namespace rutile::client {
namespace {

Route MakeRoute(std::uint64_t region, const std::string& start, const std::string& end,
                std::uint64_t version, std::uint64_t conf_version) {
  return {
      .region = RegionId(region),
      .start_key = start,
      .end_key = end,
      .conf_version = conf_version,
      .version = version,
      .peers = {{.id = PeerId(11), .store = StoreId(1)}, {.id = PeerId(12), .store = StoreId(2)}}};
}

std::string Describe(const RegionCache& cache, const std::string& key) {
  const auto route = cache.Find(key);
  if (!route) return "nothing";
  return std::to_string(route->region.value()) + " at " + std::to_string(route->conf_version) +
         "." + std::to_string(route->version);
}

TEST(RegionCache, ANewerRouteReplacesThoseThatItOverlaps) {
  RegionCache cache;
  cache.Put(MakeRoute(1, "", "", 1, 1));
  EXPECT_EQ("1 at 1.1", Describe(cache, "z"));
  cache.Put(MakeRoute(1, "", "m", 2, 1));
  EXPECT_EQ("1 at 1.2", Describe(cache, "a"));
  EXPECT_EQ("nothing", Describe(cache, "z"));
  cache.Put(MakeRoute(2, "m", "", 2, 1));
  cache.Put(MakeRoute(1, "", "m", 2, 3));
  EXPECT_EQ("1 at 3.2", Describe(cache, "a"));
  EXPECT_EQ("2 at 1.2", Describe(cache, "z"));
  cache.Put(MakeRoute(2, "", "", 3, 3));
  EXPECT_EQ("2 at 3.3", Describe(cache, "a"));
}

TEST(RegionCache, AStaleRouteDoesNotReplaceANewerOne) {
  RegionCache cache;
  cache.Put(MakeRoute(2, "", "m", 2, 5));
  cache.Put(MakeRoute(1, "m", "", 2, 5));
  EXPECT_FALSE(cache.Put(MakeRoute(1, "m", "", 2, 4)));
  EXPECT_FALSE(cache.Put(MakeRoute(1, "", "", 1, 9)));
  EXPECT_TRUE(cache.Put(MakeRoute(1, "m", "", 2, 5)));
  EXPECT_EQ("2 at 5.2", Describe(cache, "a"));
  EXPECT_EQ("1 at 5.2", Describe(cache, "z"));
}

TEST(RegionCache, TheLeaderIsKeptUntilAnotherIsReported) {
  RegionCache cache;
  Route route = MakeRoute(1, "", "", 1, 1);
  route.target = 1;
  cache.Put(route);
  Route reported = MakeRoute(1, "", "", 1, 2);
  reported.has_leader = false;
  cache.Put(reported);
  EXPECT_EQ(PeerId(12), cache.Find("a")->peers[cache.Find("a")->target].id);
  // A leader that was removed from the region is not kept.
  reported = MakeRoute(1, "", "", 1, 3);
  reported.has_leader = false;
  reported.peers.pop_back();
  cache.Put(reported);
  EXPECT_EQ(PeerId(11), cache.Find("a")->peers[cache.Find("a")->target].id);
  cache.Put(MakeRoute(1, "", "", 1, 4));
  EXPECT_EQ(0u, cache.Find("a")->target);
}

TEST(RegionCache, FindByEndKeyAtABoundaryReturnsThePreviousRegion) {
  RegionCache cache;
  cache.Put(MakeRoute(1, "", "m", 1, 1));
  cache.Put(MakeRoute(2, "p", "", 1, 1));
  const auto below = [&](const char* key) {
    const auto route = cache.FindByEndKey(key);
    return route ? route->region.value() : 0;
  };
  EXPECT_EQ(1u, below("a"));
  EXPECT_EQ(1u, below("m"));
  EXPECT_EQ(0u, below("n"));  // No region is cached for this gap.
  EXPECT_EQ(0u, below("p"));
  EXPECT_EQ(2u, below("q"));
}

TEST(RegionCache, ConcurrentFailuresOfAPeerSwitchOnlyOnce) {
  RegionCache cache;
  cache.Put(MakeRoute(1, "", "", 1, 1));
  const Route used = *cache.Find("a");
  cache.SwitchPeer(used, std::nullopt);
  cache.SwitchPeer(used, std::nullopt);
  EXPECT_EQ(1u, cache.Find("a")->target);
  cache.SwitchPeer(used, PeerId(11));
  EXPECT_EQ(0u, cache.Find("a")->target);
}

// All its peers may have moved to other stores.
TEST(RegionCache, ARouteIsInvalidatedAfterAllPeersFail) {
  RegionCache cache;
  cache.Put(MakeRoute(1, "", "", 1, 1));
  for (int peer = 0; peer < 2; ++peer) cache.SwitchPeer(cache.Find("a").value(), std::nullopt);
  EXPECT_FALSE(cache.Find("a"));
  cache.Put(MakeRoute(1, "", "", 1, 1));
  EXPECT_TRUE(cache.Find("a"));
}

}  // namespace
}  // namespace rutile::client
