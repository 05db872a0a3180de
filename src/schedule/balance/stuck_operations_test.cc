#include "schedule/balance/stuck_operations.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>

namespace rutile::schedule {
namespace {

// There are four nodes. Region 2 is on n1, n2 and n3, and n1 leads it.
class StuckOperationsTest : public ::testing::Test {
 protected:
  using NodeState = ClusterView::Store::State;

  StuckOperationsTest() {
    placement::Route route{.region = {.id = RegionId(2)}};
    for (ClusterView::StoreIndex i = 0; i < 4; ++i) {
      const StoreId id(i + 1U);
      cluster_.stores.push_back({.info = {.id = id, .name = "n" + ToString(id)}});
      cluster_.view.stores.push_back({.capacity_mib = 1000, .free_mib = 900});
      cluster_.store_indexes[id] = i;
      if (i < 3) route.region.peers.push_back({.id = PeerId(10U + i), .store = id});
    }
    route.leader = route.region.peers.front();
    cluster_.regions = {route};
    cluster_.view.regions = {{.size_mib = 10, .count = 3, .voters = 3, .stores = {0, 1, 2}}};
    cluster_.has_all_keys = true;
  }
  void SetDisk(std::size_t node, store::DiskCondition condition) {
    cluster_.stores[node].heartbeat.disk = condition;
    cluster_.view.stores[node].has_unhealthy_disk = true;
  }
  std::string WhyReplicaStays() const { return StuckOperations(cluster_).WhyReplicaStays(0); }
  std::string WhyLeaderStays() const { return StuckOperations(cluster_).WhyLeaderStays(0); }

  ClusterInfo cluster_;
};

TEST_F(StuckOperationsTest, ADecommissionNamesTheNodesThatCannotTakeTheReplica) {
  cluster_.view.stores[2].state = NodeState::kDecommissioning;
  EXPECT_EQ(WhyReplicaStays(), "");
  SetDisk(3, store::DiskCondition::kAlmostFull);
  EXPECT_EQ(WhyReplicaStays(), "no other node can take it: the disk of n4 is almost full");
  cluster_.stores[2].state = placement::StoreState::kDecommissioning;
  EXPECT_EQ(StuckOperations(cluster_).Problems().at(0).what,
            "the removal of node n3 is stuck at region 2, because " + WhyReplicaStays());
}

TEST_F(StuckOperationsTest, StalledDiskIsNotReportedAsDisconnected) {
  cluster_.view.stores[1].is_disconnected = true;
  SetDisk(2, store::DiskCondition::kStalled);
  EXPECT_EQ(
      WhyReplicaStays(),
      "a majority of its replicas cannot write: n2 is disconnected, the disk of n3 is stalled");
  cluster_.view.stores[2].is_disconnected = true;
  EXPECT_EQ(WhyReplicaStays(), "a majority of its replicas does not answer: start n2, n3");
}

TEST_F(StuckOperationsTest, ADrainNamesTheVotersThatCannotLead) {
  cluster_.view.stores[0].state = cluster_.view.stores[1].state = NodeState::kDraining;
  EXPECT_EQ(WhyLeaderStays(), "");
  SetDisk(2, store::DiskCondition::kFull);
  EXPECT_EQ(WhyLeaderStays(), "no other node can lead it: n2 is draining, the disk of n3 is full");
}

TEST_F(StuckOperationsTest, MoveIsStuckOnlyAfterItsTimeout) {
  cluster_.in_progress = {{.kind = Operator::Kind::kReplace, .from = 2, .to = 3}};
  cluster_.regions[0].region.peers.push_back(
      {.id = PeerId(1000), .store = StoreId(4), .role = store::PeerRole::kLearner});
  cluster_.move_ages[RegionId(2)] = Seconds(60);
  EXPECT_TRUE(StuckOperations(cluster_).Problems().empty());
  cluster_.move_ages[RegionId(2)] = Seconds(200);
  EXPECT_EQ(WhyReplicaStays(), "its new replica on n4 has not caught up after 200 s");

  cluster_.move_ages[RegionId(2)] = Seconds(60);
  cluster_.view.stores[3].is_disconnected = true;
  EXPECT_EQ(StuckOperations(cluster_).Problems().at(0).what,
            "a replica move is stuck in region 2, because its new replica cannot catch up: n4 is "
            "disconnected");
}

TEST_F(StuckOperationsTest, AnEmptyNodeWaitsForARegionWithoutAQuorum) {
  cluster_.view.stores[0].is_disconnected = cluster_.view.stores[1].is_disconnected = true;
  EXPECT_EQ(StuckOperations(cluster_).WhyEmptyNodeStays(3, /*is_placement_voter=*/false),
            "region 2 cannot confirm that it does not need the node, because a majority of its "
            "replicas does not answer: start n1, n2");
}

}  // namespace
}  // namespace rutile::schedule
