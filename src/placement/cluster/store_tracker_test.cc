#include "placement/cluster/store_tracker.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

using StoreTrackerTest = PlacementFixture;

TEST_F(StoreTrackerTest, HeartbeatAgeCountsFromTheLastRegionReport) {
  Report(2);
  machine_clock_.Advance(Seconds(4));
  const std::vector<StoreStatus> stores = stores_.Stores(/*with_tombstones=*/false);
  ASSERT_EQ(stores.size(), 3U);
  EXPECT_EQ(stores[1].heartbeat_age, Seconds(4));
  EXPECT_EQ(stores[2].heartbeat_age, std::nullopt);
  EXPECT_EQ(stores[2].info, InfoOf(3));
}

TEST_F(StoreTrackerTest, DetectsRestartsAndGaps) {
  const Instant now = clock_.Now();
  EXPECT_TRUE(stores_.OnStoreHeartbeat({.store = StoreId(2), .process = 1}, now));
  EXPECT_FALSE(stores_.OnStoreHeartbeat({.store = StoreId(2), .process = 1}, now + Seconds(1)));
  EXPECT_TRUE(stores_.OnStoreHeartbeat({.store = StoreId(2), .process = 2}, now + Seconds(2)));
  EXPECT_TRUE(stores_.OnStoreHeartbeat({.store = StoreId(2), .process = 2}, now + Seconds(6)));
}

TEST_F(StoreTrackerTest, HearsFromARegionOnlyThroughItsLeaderAndAQuorum) {
  const std::vector<store::Peer> peers = {{PeerId(11), StoreId(1)},
                                          {PeerId(12), StoreId(2)},
                                          {PeerId(13), StoreId(3)},
                                          {PeerId(14), StoreId(4), store::PeerRole::kLearner}};
  const auto hears_if_led_by = [&](std::optional<store::Peer> leader) {
    return stores_.HearsFromRegion({.region = {.peers = peers}, .leader = leader});
  };
  Report(4);
  EXPECT_FALSE(hears_if_led_by(peers[0]));  // This node may have been replaced as the leader.
  Report(2);
  EXPECT_TRUE(hears_if_led_by(peers[0]));
  EXPECT_TRUE(hears_if_led_by(peers[1]));
  EXPECT_FALSE(hears_if_led_by(peers[2]));
  EXPECT_FALSE(hears_if_led_by(std::nullopt));
  machine_clock_.Advance(Seconds(4));
  EXPECT_FALSE(hears_if_led_by(peers[0]));
}

TEST_F(StoreTrackerTest, OneStoreWithTransactionalKeysCountsForTheCluster) {
  stores_.OnStoreHeartbeat({.store = StoreId(2)}, clock_.Now());
  EXPECT_FALSE(stores_.HasTransactionalKeys());
  stores_.OnStoreHeartbeat({.store = StoreId(3), .has_transactional_keys = true}, clock_.Now());
  stores_.OnStoreHeartbeat({.store = StoreId(2)}, clock_.Now());
  EXPECT_TRUE(stores_.HasTransactionalKeys());
}

TEST_F(StoreTrackerTest, OldestStoreDecidesTheVersionUnlessItIsExcluded) {
  Report(2, cluster_version::kMoves);
  Report(3, cluster_version::kSplits);
  EXPECT_EQ(stores_.AgreedVersion().held_by, "n3");
  stores_.ExcludeFromAgreement(StoreId(3));
  EXPECT_EQ(stores_.AgreedVersion().version, cluster_version::kMoves);
  Report(3, cluster_version::kSplits);
  EXPECT_EQ(stores_.AgreedVersion().version, cluster_version::kSplits);
}

TEST_F(StoreTrackerTest, ReportsWithoutStoreHeartbeatsMeanADowngrade) {
  Report(2);
  machine_clock_.Advance(Seconds(6));
  EXPECT_EQ(stores_.AgreedVersion().version, cluster_version::kNewest);
  stores_.OnRegionReport(InfoOf(2), clock_.Now());
  EXPECT_EQ(stores_.AgreedVersion().version, cluster_version::kFirst);
}

}  // namespace
}  // namespace rutile::placement
