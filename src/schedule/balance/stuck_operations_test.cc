#include "schedule/balance/stuck_operations.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>

namespace rutile::schedule {
namespace {

// There are four nodes. Region 2 is on n1, n2 and n3, and n1 leads it.
class StuckOperationsTest : public ::testing::Test {
 protected:
  using NodeState = Picture::Store::State;

  StuckOperationsTest() {
    placement::Route route{.region = {.id = RegionId(2)}};
    for (Picture::StoreIndex i = 0; i < 4; ++i) {
      const StoreId id(i + 1U);
      drawn_.stores.push_back({.info = {.id = id, .name = "n" + ToString(id)}});
      drawn_.picture.stores.push_back({.capacity_mib = 1000, .free_mib = 900});
      drawn_.places[id] = i;
      if (i < 3) route.region.peers.push_back({.id = PeerId(10U + i), .store = id});
    }
    route.leader = route.region.peers.front();
    drawn_.regions = {route};
    drawn_.picture.regions = {{.size_mib = 10, .count = 3, .voters = 3, .stores = {0, 1, 2}}};
    drawn_.has_all_keys = true;
  }
  void SetDisk(std::size_t node, store::DiskCondition condition) {
    drawn_.stores[node].news.disk = condition;
    drawn_.picture.stores[node].has_unhealthy_disk = true;
  }
  std::string WhyReplicaStays() const { return StuckOperations(drawn_).WhyReplicaStays(0); }
  std::string WhyLeaderStays() const { return StuckOperations(drawn_).WhyLeaderStays(0); }

  DrawnCluster drawn_;
};

TEST_F(StuckOperationsTest, ADecommissionNamesTheNodesThatCannotTakeTheReplica) {
  drawn_.picture.stores[2].state = NodeState::kLeaving;
  EXPECT_EQ(WhyReplicaStays(), "");
  SetDisk(3, store::DiskCondition::kAlmostFull);
  EXPECT_EQ(WhyReplicaStays(), "no other node can take it: the disk of n4 is almost full");
  drawn_.stores[2].state = placement::StoreState::kLeaving;
  EXPECT_EQ(StuckOperations(drawn_).Problems().at(0).what,
            "the removal of node n3 is stuck at region 2, because " + WhyReplicaStays());
}

TEST_F(StuckOperationsTest, ARunningNodeWithAStalledDiskIsNotCalledSilent) {
  drawn_.picture.stores[1].is_silent = true;
  SetDisk(2, store::DiskCondition::kStalled);
  EXPECT_EQ(WhyReplicaStays(),
            "a majority of its replicas cannot write: n2 is silent, the disk of n3 is stalled");
  drawn_.picture.stores[2].is_silent = true;
  EXPECT_EQ(WhyReplicaStays(), "a majority of its replicas does not answer: start n2, n3");
}

TEST_F(StuckOperationsTest, ADrainNamesTheVotersThatCannotLead) {
  drawn_.picture.stores[0].state = drawn_.picture.stores[1].state = NodeState::kDraining;
  EXPECT_EQ(WhyLeaderStays(), "");
  SetDisk(2, store::DiskCondition::kFull);
  EXPECT_EQ(WhyLeaderStays(), "no other node can lead it: n2 is draining, the disk of n3 is full");
}

TEST_F(StuckOperationsTest, AMoveIsStuckOnlyAfterItsTime) {
  drawn_.under_way = {{.kind = Order::Kind::kReplace, .from = 2, .to = 3}};
  drawn_.regions[0].region.peers.push_back(
      {.id = PeerId(1000), .store = StoreId(4), .role = store::PeerRole::kLearner});
  drawn_.move_ages[RegionId(2)] = Seconds(60);
  EXPECT_TRUE(StuckOperations(drawn_).Problems().empty());
  drawn_.move_ages[RegionId(2)] = Seconds(200);
  EXPECT_EQ(WhyReplicaStays(), "its new replica on n4 has not caught up after 200 s");

  drawn_.move_ages[RegionId(2)] = Seconds(60);
  drawn_.picture.stores[3].is_silent = true;
  EXPECT_EQ(StuckOperations(drawn_).Problems().at(0).what,
            "a replica move is stuck in region 2, because its new replica cannot catch up: n4 is "
            "silent");
}

TEST_F(StuckOperationsTest, AnEmptyNodeWaitsForARegionWithoutAQuorum) {
  drawn_.picture.stores[0].is_silent = drawn_.picture.stores[1].is_silent = true;
  EXPECT_EQ(StuckOperations(drawn_).WhyEmptyNodeStays(3, /*is_placement_voter=*/false),
            "region 2 cannot confirm that it does not need the node, because a majority of its "
            "replicas does not answer: start n1, n2");
}

}  // namespace
}  // namespace rutile::schedule
