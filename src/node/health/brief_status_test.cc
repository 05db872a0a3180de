#include "node/health/brief_status.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <vector>

#include "store/testing/simulated_stores.h"

namespace rutile::node {
namespace {

class BriefStatusTest : public store::testing::SimulatedStores {
 protected:
  // Returns how many replicas a status of the first store visits, and checks its totals.
  std::size_t CountVisits(RegionId region = RegionId()) {
    ReplicaTotals totals, expected;
    std::size_t visits = 0;
    brief_.Collect(store(0), region,
                   [&](const std::vector<store::ReplicaStatus>& visited, ReplicaTotals idle) {
                     visits = visited.size();
                     totals = idle;
                     for (const store::ReplicaStatus& replica : visited)
                       totals.Add(TotalsOf(replica));
                   });
    world_.RunFor(Milliseconds(100));
    for (const store::ReplicaStatus& replica : Replicas(0)) expected.Add(TotalsOf(replica));
    EXPECT_EQ(totals.replicas, expected.replicas);
    EXPECT_EQ(totals.leaders, expected.leaders);
    EXPECT_EQ(totals.hibernated, expected.hibernated);
    EXPECT_EQ(totals.log_bytes, expected.log_bytes);
    return visits;
  }

  BriefStatus brief_;
};

TEST_F(BriefStatusTest, VisitsOnlyTheSelectedReplicaAndThoseThatWereActive) {
  Begin(20);
  world_.RunFor(Seconds(30));
  EXPECT_EQ(CountVisits(), 20U);
  EXPECT_EQ(CountVisits(), 0U);
  EXPECT_EQ(CountVisits(RegionOf(3)), 1U);

  const std::size_t leader = AwaitLeaderOf(7);
  store(leader).TransferLeadership(RegionOf(7), PeerOf(7, leader == 0 ? 1 : 0));
  world_.RunFor(Seconds(30));
  EXPECT_EQ(CountVisits(), 1U);
  EXPECT_EQ(CountVisits(), 0U);
}

}  // namespace
}  // namespace rutile::node
