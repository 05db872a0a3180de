// Tests unsafe recovery (Raft::ForceLeader()), in which a group that has permanently lost its
// majority continues with one member.

#include <gtest/gtest.h>

#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::TestCluster;

// This is long enough for every peer to notice that there is no leader.
constexpr int kTicksToLoseLeader = 100;

class ForceLeaderTest : public ::testing::Test {
 protected:
  ForceLeaderTest() {
    cluster_.Elect(1);
    cluster_.Propose(1, "a");
    cluster_.TickAll(3);
  }
  TestCluster cluster_{{.voters = 3, .initial_base = {Term(1), Index(1)}}};
};

TEST_F(ForceLeaderTest, SurvivorKeepsItsLogAndServes) {
  cluster_.Crash(1);
  cluster_.Crash(2);
  cluster_.TickAll(kTicksToLoseLeader);
  const LogId last = cluster_.raft(3).tail().last();
  cluster_.ForceLeader(3);
  cluster_.TickAll(3);
  EXPECT_TRUE(cluster_.raft(3).is_leader());
  EXPECT_EQ(ToString(cluster_.raft(3).configuration()), "voters (3)");
  EXPECT_TRUE(cluster_.raft(3).tail().Contains(last));
  ASSERT_TRUE(cluster_.Propose(3, "b"));
  cluster_.TickAll(3);
  EXPECT_EQ(cluster_.raft(3).tail().committed(), cluster_.raft(3).tail().last().index);
  // The new configuration survives a restart.
  cluster_.Crash(3);
  cluster_.Restart(3);
  cluster_.TickAll(kTicksToLoseLeader);
  EXPECT_TRUE(cluster_.raft(3).is_leader());
}

TEST_F(ForceLeaderTest, TheGivenEntriesAreTheFirstOfTheNewTerm) {
  cluster_.Crash(1);
  cluster_.Crash(2);
  cluster_.TickAll(kTicksToLoseLeader);
  const LogTail& tail = cluster_.raft(3).tail();
  const Index before = tail.last().index;
  cluster_.ForceLeader(3, {Bytes(std::string("first"))});
  cluster_.TickAll(3);
  ASSERT_TRUE(cluster_.raft(3).is_leader());
  const Entry entry = tail.Read(before, before.Next(), SIZE_MAX)->entries.front();
  EXPECT_EQ(entry.id.term, cluster_.raft(3).term());
  EXPECT_EQ(entry.payload.view(), "first");
  EXPECT_EQ(tail.committed(), tail.last().index);
}

TEST_F(ForceLeaderTest, WorksOnAnImpairedPeer) {
  cluster_.PauseApply(3);
  ASSERT_TRUE(cluster_.Propose(1, "b"));
  cluster_.TickAll(3);
  const Index last = cluster_.raft(3).tail().last().index;
  for (const std::size_t id : {1U, 2U, 3U}) cluster_.Crash(id);
  cluster_.LoseEntries(3, last.value());
  cluster_.Restart(3);
  cluster_.PauseApply(3, false);
  ASSERT_TRUE(cluster_.raft(3).hard_state().impaired_until);
  cluster_.ForceLeader(3);
  cluster_.TickAll(3);
  EXPECT_TRUE(cluster_.raft(3).is_leader());
}

TEST_F(ForceLeaderTest, DoesNothingWhileThereIsALeader) {
  const Term term = cluster_.raft(1).term();
  cluster_.ForceLeader(3);
  cluster_.TickAll(3);
  EXPECT_TRUE(cluster_.raft(1).is_leader());
  EXPECT_EQ(cluster_.raft(3).term(), term);
  EXPECT_EQ(cluster_.violation(), "");
}

}  // namespace
}  // namespace rutile::raft
