#include "schedule/plan/leader_handover.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace rutile::schedule {
namespace {

// Store 1 leads regions that have replicas on all stores.
class LeaderHandoverTest : public ::testing::Test {
 protected:
  void Init(std::size_t stores, std::size_t regions) {
    for (std::size_t i = 1; i <= stores; ++i) {
      stores_.push_back({.info = {.id = StoreId(i)}, .heartbeat_age = Duration()});
    }
    for (std::size_t i = 1; i <= regions; ++i) {
      auto region = std::make_shared<store::Region>();
      region->id = RegionId(i);
      for (std::size_t j = 1; j <= stores; ++j) {
        region->peers.push_back({.id = PeerId(i * 10 + j), .store = StoreId(j)});
      }
      replicas_.push_back({.region = region, .self = PeerId(i * 10 + 1), .is_leader = true});
    }
  }
  std::vector<Handover> Next(Instant now = Instant(Seconds(10))) {
    return handover_.Next(StoreId(1), replicas_, stores_, now);
  }
  static std::ptrdiff_t CountAssignedTo(std::uint64_t store,
                                        const std::vector<Handover>& handovers) {
    return std::ranges::count_if(
        handovers, [store](const Handover& one) { return one.to.value() % 10 == store; });
  }

  std::vector<placement::StoreStatus> stores_;
  std::vector<store::LeaseState> replicas_;
  LeaderHandover handover_;
};

TEST_F(LeaderHandoverTest, SpreadsLeadersEvenly) {
  Init(/*stores=*/4, /*regions=*/12);
  const std::vector<Handover> handovers = Next();
  EXPECT_EQ(handovers.size(), 12U);
  for (const std::uint64_t store : {2U, 3U, 4U})
    EXPECT_EQ(CountAssignedTo(store, handovers), 4) << store;
}

TEST_F(LeaderHandoverTest, SkipsDisconnectedStoppingAndDrainingStores) {
  Init(/*stores=*/5, /*regions=*/3);
  stores_[1].heartbeat_age = Seconds(4);
  stores_[2].heartbeat.is_stopping = true;
  stores_[3].state = placement::StoreState::kDraining;
  EXPECT_EQ(CountAssignedTo(5, Next()), 3);
}

TEST_F(LeaderHandoverTest, AStoreWithAnUnhealthyDiskGetsNone) {
  Init(/*stores=*/4, /*regions=*/3);
  stores_[1].heartbeat.disk = store::DiskCondition::kAlmostFull;
  stores_[2].heartbeat.disk = store::DiskCondition::kStalled;
  EXPECT_EQ(CountAssignedTo(4, Next()), 3);
}

TEST_F(LeaderHandoverTest, AFullStoreHandsOverToTheBestOfTheOtherFullStores) {
  Init(/*stores=*/3, /*regions=*/3);
  stores_[0].heartbeat.disk = stores_[1].heartbeat.disk = store::DiskCondition::kFull;
  stores_[2].heartbeat.disk = store::DiskCondition::kAlmostFull;
  EXPECT_EQ(CountAssignedTo(3, Next()), 3);
}

TEST_F(LeaderHandoverTest, LeaderStaysIfThereIsNoTarget) {
  Init(/*stores=*/2, /*regions=*/1);
  stores_[1].heartbeat_age.reset();
  EXPECT_TRUE(Next().empty());
}

TEST_F(LeaderHandoverTest, TransferIsRetriedOnlyAfterItsTimeout) {
  Init(/*stores=*/3, /*regions=*/1);
  EXPECT_EQ(Next(Instant(Seconds(10))).size(), 1U);
  EXPECT_TRUE(Next(Instant(Seconds(11))).empty());
  EXPECT_EQ(Next(Instant(Seconds(13))).size(), 1U);
}

}  // namespace
}  // namespace rutile::schedule
