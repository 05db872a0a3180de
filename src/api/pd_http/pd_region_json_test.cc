#include "api/pd_http/pd_region_json.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

namespace rutile::rpc {
namespace {

// Store 1 leads the region, and store 2 has served follower reads.
RegionStatistics BusyRegion() {
  const store::Peer leader{.id = PeerId(11), .store = StoreId(1)};
  const store::Peer follower{.id = PeerId(12), .store = StoreId(2)};
  return {.route = {.region = {.id = RegionId(2), .peers = {leader, follower}}, .leader = leader},
          .bytes = 1000,
          .keys = 7,
          .traffic = {{StoreId(1), {.read = {.bytes = 600}, .written = {.bytes = 6000}}},
                      {StoreId(2), {.read = {.bytes = 120}}}}};
}

TEST(PdRegionJson, TrafficIsSummedOverTheReplicas) {
  const auto region = nlohmann::json::parse(PdRegion(BusyRegion()));
  EXPECT_EQ(region["read_bytes"], 720);
  EXPECT_EQ(region["written_bytes"], 6000);
  EXPECT_EQ(region["approximate_size"], 1);
  EXPECT_EQ(region["approximate_keys"], 7);
}

TEST(PdRegionJson, NumbersThatNoStoreHasReportedAreZero) {
  RegionStatistics statistics = BusyRegion();
  statistics.keys.reset();
  statistics.traffic.clear();
  const auto region = nlohmann::json::parse(PdRegion(statistics));
  for (const char* name :
       {"read_bytes", "written_bytes", "read_keys", "written_keys", "approximate_keys"}) {
    EXPECT_EQ(region.value(name, -1), 0) << name;
  }
}

TEST(PdRegionJson, PeersOnDisconnectedStoresAreDown) {
  RegionStatistics statistics = BusyRegion();
  EXPECT_FALSE(nlohmann::json::parse(PdRegion(statistics)).contains("down_peers"));
  statistics.down_for[StoreId(2)] = Milliseconds(30'500);
  EXPECT_EQ(nlohmann::json::parse(PdRegion(statistics))["down_peers"],
            nlohmann::json::parse(
                R"([{"peer":{"id":12,"store_id":2,"role_name":"Voter"},"down_seconds":30}])"));
}

TEST(PdRegionJson, StatsSumBytesBeforeRounding) {
  RegionStatistics emptied = BusyRegion();
  emptied.keys = 0;
  emptied.traffic.clear();
  const auto stats = nlohmann::json::parse(PdRegionStats({BusyRegion(), emptied}));
  EXPECT_EQ(stats["count"], 2);
  EXPECT_EQ(stats["empty_count"], 1);
  EXPECT_EQ(stats["storage_size"], 1);
  EXPECT_EQ(stats["storage_keys"], 7);
  EXPECT_EQ(stats["store_leader_count"], (nlohmann::json{{"1", 2}}));
  EXPECT_EQ(stats["store_peer_read_bytes"], (nlohmann::json{{"1", 10}, {"2", 2}}));
  EXPECT_EQ(stats["store_write_bytes"], (nlohmann::json{{"1", 100}, {"2", 100}}));
}

}  // namespace
}  // namespace rutile::rpc
