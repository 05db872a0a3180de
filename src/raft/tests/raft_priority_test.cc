// Tests election priorities (Raft::SetPriority()). They cover known bug F14; see "Kinds of bugs" in
// docs/internals/scenarios.md.

#include <gtest/gtest.h>

#include <cstdint>

#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::kElectionTicks;
using testing::TestCluster;

// Ticks until there is a leader, and returns the number of ticks. Returns zero if there is none
// after `limit` ticks.
int TicksToLeader(TestCluster& cluster, int limit) {
  for (int ticks = 1; ticks <= limit; ++ticks) {
    cluster.TickAll();
    if (cluster.Leader() != 0) return ticks;
  }
  return 0;
}

TEST(RaftPriority, HighestLivePriorityIsElectedFirst) {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    TestCluster cluster({.voters = 5, .seed = seed});
    for (std::size_t id = 1; id <= 5; ++id) {
      cluster.SetPriority(id, id == 4 ? 5 : static_cast<std::int32_t>(id == 2));
    }
    // The priorities are not known to the others yet, so another node may win first and then
    // transfer leadership.
    cluster.TickAll(4 * kElectionTicks);
    EXPECT_EQ(4u, cluster.Leader()) << seed;
    // When the leader crashes, the remaining voter of the highest priority campaigns first.
    cluster.TickAll(2 * kElectionTicks);
    cluster.Crash(4);
    ASSERT_NE(0, TicksToLeader(cluster, 3 * kElectionTicks)) << seed;
    EXPECT_EQ(2u, cluster.Leader()) << seed;
    EXPECT_EQ("", cluster.violation());
  }
}

TEST(RaftPriority, LeaderTransfersToACaughtUpPeerOfHigherPriority) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.TickAll(3 * kElectionTicks);
  ASSERT_EQ(1u, cluster.Leader());
  // Node 3 does not get the leadership while it is far behind.
  cluster.CutLink(1, 3);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.Settle();
  cluster.Heal();
  cluster.PauseWriter(3);
  cluster.SetPriority(3, 1);
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_TRUE(cluster.raft(1).is_leader());
  EXPECT_TRUE(cluster.Propose(1, "taken"));
  cluster.PauseWriter(3, false);
  cluster.TickAll(2 * kElectionTicks);
  EXPECT_EQ(3u, cluster.Leader());
  // A priority can be changed at run time.
  cluster.SetPriority(2, 7);
  cluster.TickAll(2 * kElectionTicks);
  EXPECT_EQ(2u, cluster.Leader());
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftPriority, LowestPriorityWinsIfOnlyItHasTheNewestEntry) {
  // Two of three nodes are up, and node 2 lacks an entry that node 1 has.
  TestCluster cluster({.logs = {{1, 1, 1}, {1, 1}, {1, 1, 1}}});
  cluster.SetPriority(1, -5);
  cluster.SetPriority(2, 5);
  cluster.Crash(3);
  ASSERT_NE(0, TicksToLeader(cluster, 5 * kElectionTicks));
  EXPECT_EQ(1u, cluster.Leader());
  // Node 1 transfers leadership once node 2 has caught up.
  cluster.TickAll(2 * kElectionTicks);
  EXPECT_EQ(2u, cluster.Leader());
  EXPECT_EQ("", cluster.violation());
}

// The preferred node is up but cannot reach a majority. It asks the other candidates to defer to
// it, but they do so only for a limited time.
TEST(RaftPriority, PreferredPeerThatCannotWinDoesNotBlockElections) {
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    TestCluster cluster({.voters = 5, .seed = seed});
    cluster.SetPriority(1, 9);
    cluster.Crash(4);
    cluster.Crash(5);
    cluster.CutLink(1, 3);
    cluster.CutLink(3, 1);
    ASSERT_NE(0, TicksToLeader(cluster, 6 * kElectionTicks)) << seed;
    EXPECT_EQ(2u, cluster.Leader()) << seed;
    EXPECT_EQ("", cluster.violation());
  }
}

TEST(RaftPriority, FailingHandoversBackOff) {
  TestCluster cluster({});
  cluster.SetPriority(3, 1);
  // Every TimeoutNow is lost, so each transfer fails.
  cluster.hold = [](const Message& m) { return m.type == MessageType::kTimeoutNow; };
  cluster.Elect(1);
  int rejected = 0;
  constexpr int kTicks = 300 * kElectionTicks;
  for (int tick = 0; tick < kTicks; ++tick) {
    cluster.TickAll();
    cluster.network().clear();
    rejected += cluster.Propose(1, "x") ? 0 : 1;
    cluster.Settle();
  }
  EXPECT_EQ(1u, cluster.Leader());
  EXPECT_GT(rejected, 0);
  // The attempts are 1, 2, 4, 8, 16, 32, 64, 64 and 64 election timeouts apart, plus a quorum check
  // or two. Each blocks proposals for at most one election timeout.
  EXPECT_LE(rejected, 11 * kElectionTicks);
  EXPECT_EQ("", cluster.violation());
}

}  // namespace
}  // namespace rutile::raft
