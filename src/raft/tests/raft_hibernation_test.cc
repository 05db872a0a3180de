// Tests hibernation (Options::quiet) in whole groups. They cover known bug F11; see "Kinds of bugs"
// in docs/internals/scenarios.md.

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>

#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::kElectionTicks;
using testing::SmallOptions;
using testing::TestCluster;

TestCluster::Setup HibernationSetup(std::size_t voters = 3, std::uint64_t seed = 1) {
  Options options = SmallOptions();
  options.quiet = true;
  return {.voters = voters, .options = options, .seed = seed};
}

// Reports to all other running nodes whether the node of `peer` is up.
void BroadcastLiveness(TestCluster& cluster, std::size_t peer, bool live) {
  for (std::size_t id = 1; id <= cluster.size(); ++id) {
    if (cluster.alive(id) && id != peer) cluster.SetLive(id, peer, live);
  }
}

bool AllHibernated(TestCluster& cluster) {
  for (std::size_t id = 1; id <= cluster.size(); ++id) {
    if (cluster.alive(id) && !cluster.raft(id).is_hibernated()) return false;
  }
  return true;
}

bool NoneHibernated(TestCluster& cluster) {
  for (std::size_t id = 1; id <= cluster.size(); ++id) {
    if (cluster.alive(id) && cluster.raft(id).is_hibernated()) return false;
  }
  return true;
}

// Reports all nodes as up, elects node 1, proposes an entry and waits until the group hibernates.
void ElectAndHibernate(TestCluster& cluster) {
  for (std::size_t id = 1; id <= cluster.size(); ++id) BroadcastLiveness(cluster, id, true);
  cluster.Elect(1);
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.TickAll(3 * kElectionTicks);
  ASSERT_TRUE(AllHibernated(cluster));
  ASSERT_EQ(1u, cluster.Leader());
}

TEST(RaftHibernation, AnIdleGroupSendsNothingAndKeepsItsLeader) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  cluster.TakeTrace();
  cluster.TickAll(100 * kElectionTicks);
  EXPECT_EQ("", cluster.TakeTrace());
  EXPECT_EQ(Term(1), cluster.raft(3).term());
  EXPECT_FALSE(cluster.raft(1).LeaseUntil() > cluster.now()) << "the lease still expires with time";
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftHibernation, DoesNotHibernateWithoutLivenessReports) {
  TestCluster cluster(HibernationSetup());
  cluster.Elect(1);
  cluster.TickAll(5 * kElectionTicks);
  EXPECT_TRUE(NoneHibernated(cluster));
  // The leader knows that all nodes are up, but node 3 has no report about its leader. Node 3
  // therefore stays awake, and keeps the leader awake too.
  cluster.SetLive(1, 2, true);
  cluster.SetLive(1, 3, true);
  cluster.SetLive(2, 1, true);
  cluster.TickAll(5 * kElectionTicks);
  EXPECT_FALSE(cluster.raft(1).is_hibernated());
  EXPECT_FALSE(cluster.raft(3).is_hibernated());
  EXPECT_EQ(1u, cluster.Leader());
  EXPECT_EQ(Term(1), cluster.raft(3).term());
}

TEST(RaftHibernation, WorkKeepsItAwake) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  for (int i = 0; i < 5; ++i) {
    ASSERT_TRUE(cluster.Propose(1, "x"));
    cluster.TickAll(kElectionTicks / 2);
    EXPECT_TRUE(NoneHibernated(cluster));
    EXPECT_EQ(cluster.machine(1).applied, cluster.machine(3).applied);
  }
  for (int i = 0; i < 5; ++i) {
    cluster.ReadIndex(3);
    cluster.TickAll(kElectionTicks / 2);
    EXPECT_TRUE(NoneHibernated(cluster));
  }
  EXPECT_EQ(5u, cluster.reads(3).size());
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_TRUE(AllHibernated(cluster));
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftHibernation, ReadOnAHibernatedLeaderNeedsAHeartbeatRound) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  cluster.ReadIndex(1);
  EXPECT_TRUE(cluster.reads(1).empty());
  cluster.Settle();
  ASSERT_EQ(1u, cluster.reads(1).size());
  EXPECT_EQ(cluster.raft(1).tail().committed(), cluster.reads(1)[0].index);
}

// The leader's node crashes. The followers stay hibernated until it is reported down, and then
// elect a new leader without waiting for another full timeout.
TEST(RaftHibernation, LeaderIsReplacedWhenItsNodeIsReportedDown) {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    TestCluster cluster(HibernationSetup(3, seed));
    ElectAndHibernate(cluster);
    cluster.Crash(1);
    cluster.TickAll(5 * kElectionTicks);
    EXPECT_TRUE(AllHibernated(cluster));
    BroadcastLiveness(cluster, 1, false);
    EXPECT_TRUE(NoneHibernated(cluster));
    int ticks = 0;
    for (; ticks < 10 * kElectionTicks && cluster.Leader() == 0; ++ticks) cluster.TickAll();
    // The host has already waited for an election timeout. Only the randomized part of the timeout
    // remains, and possibly a split vote.
    EXPECT_LE(ticks, 2 * kElectionTicks + kElectionTicks / 2) << seed;
    EXPECT_NE(0u, cluster.Leader());
    EXPECT_EQ("", cluster.violation());
  }
}

// The leader's process restarts too quickly for a failure detector to notice. The restart is still
// reported as down and then up, because the new process is not the leader.
TEST(RaftHibernation, RestartedLeaderWakesItsFollowers) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  cluster.Crash(1);
  cluster.Restart(1);
  BroadcastLiveness(cluster, 1, false);
  BroadcastLiveness(cluster, 1, true);
  cluster.SetLive(1, 2, true);
  cluster.SetLive(1, 3, true);
  EXPECT_TRUE(NoneHibernated(cluster));
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_NE(0u, cluster.Leader());
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_TRUE(AllHibernated(cluster));
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftHibernation, GroupHibernatesWithoutADownMemberWhichCatchesUpLater) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  cluster.Crash(3);
  BroadcastLiveness(cluster, 3, false);
  EXPECT_FALSE(cluster.raft(1).is_hibernated()) << "the leader wakes to check its quorum";
  ASSERT_TRUE(cluster.Propose(1, "while 3 is down"));
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_TRUE(AllHibernated(cluster));
  cluster.Restart(3);
  cluster.SetLive(3, 1, true);
  cluster.SetLive(3, 2, true);
  BroadcastLiveness(cluster, 3, true);
  cluster.Settle();
  cluster.TickAll(2);
  EXPECT_EQ(cluster.machine(1).applied, cluster.machine(3).applied);
  EXPECT_EQ(1u, cluster.Leader());
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_TRUE(AllHibernated(cluster));
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftHibernation, LeaderWithoutALiveQuorumStaysAwakeAndStepsDown) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  cluster.Crash(2);
  cluster.Crash(3);
  BroadcastLiveness(cluster, 2, false);
  BroadcastLiveness(cluster, 3, false);
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_FALSE(cluster.raft(1).is_hibernated());
  EXPECT_FALSE(cluster.raft(1).is_leader());
}

// A node that has lost contact with the leader campaigns in a hibernated group. The others have not
// heard from the leader for a long time, but must not replace it.
TEST(RaftHibernation, StrayCandidateWakesTheGroupWithoutReplacingTheLeader) {
  TestCluster cluster(HibernationSetup(5));
  ElectAndHibernate(cluster);
  // Node 5 and the leader cannot reach each other. Node 5 considers the leader down, but the leader
  // still considers node 5 up.
  cluster.CutLink(1, 5);
  cluster.CutLink(5, 1);
  cluster.SetLive(5, 1, false);
  cluster.TickAll(kElectionTicks);
  EXPECT_FALSE(cluster.raft(5).is_hibernated());
  EXPECT_TRUE(cluster.raft(1).is_leader());
  cluster.TickAll(20 * kElectionTicks);
  EXPECT_TRUE(cluster.raft(1).is_leader());
  EXPECT_EQ(Term(1), cluster.raft(1).term());
  EXPECT_EQ("", cluster.violation());
}

// A follower that wakes normally notifies its leader. If a message of a later term wakes it, that
// notification is obsolete and must not be sent.
TEST(RaftHibernation, WakingPeerSendsNothingInAnOldTerm) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  int late = 0, sent = 0;
  cluster.hold = [&](const Message& m) {
    if (m.from == PeerId(3)) {
      ++sent;
      late += m.term < cluster.raft(3).term();
    }
    return false;
  };
  Message vote;  // The vote request of a leader transfer's target.
  vote.type = MessageType::kVote;
  vote.from = PeerId(2);
  vote.to = PeerId(3);
  vote.term = cluster.raft(3).term().Next();
  vote.transfer = true;
  vote.last_log = cluster.raft(3).tail().last();
  cluster.Inject(vote);
  cluster.Settle();
  EXPECT_EQ(vote.term, cluster.raft(3).term());
  EXPECT_GT(sent, 0);
  EXPECT_EQ(0, late);
}

// The leader cannot reach any follower, and its node is reported down. The hibernated followers
// must not keep rejecting votes on its behalf.
TEST(RaftHibernation, HibernatedFollowersReplaceAPartitionedLeader) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  cluster.Isolate(1);
  BroadcastLiveness(cluster, 1, false);
  cluster.SetLive(1, 2, false);
  cluster.SetLive(1, 3, false);
  cluster.TickAll(4 * kElectionTicks);
  EXPECT_FALSE(cluster.raft(1).is_leader());
  EXPECT_NE(0u, cluster.Leader());
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftHibernation, TransfersAndMembershipChangesWakeTheGroup) {
  TestCluster cluster(HibernationSetup());
  ElectAndHibernate(cluster);
  cluster.Transfer(1, 2);
  cluster.TickAll(2);
  EXPECT_EQ(2u, cluster.Leader());
  cluster.TickAll(3 * kElectionTicks);
  ASSERT_TRUE(AllHibernated(cluster));
  // Only the peer itself knows its new priority, so it wakes the leader to report it.
  cluster.SetPriority(3, 5);
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_EQ(3u, cluster.Leader());
  cluster.TickAll(3 * kElectionTicks);
  ASSERT_TRUE(AllHibernated(cluster));
  ASSERT_TRUE(cluster.ProposeChange(3, {.steps = {{ChangeStep::Kind::kRemove, PeerId(1)}}}).ok());
  cluster.TickAll(1);
  EXPECT_EQ(2u, cluster.raft(3).configuration().voters.size());
  cluster.Destroy(1);
  BroadcastLiveness(cluster, 1, false);
  cluster.TickAll(3 * kElectionTicks);
  EXPECT_TRUE(AllHibernated(cluster));
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftHibernation, GroupOfOneHibernates) {
  TestCluster cluster(HibernationSetup(1));
  cluster.TickAll(4 * kElectionTicks);
  ASSERT_TRUE(AllHibernated(cluster));
  EXPECT_TRUE(cluster.Propose(1, "x"));
  cluster.Settle();
  EXPECT_EQ(Index(2), cluster.machine(1).applied.index);
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftHibernation, HibernationRequestIsRepeatedIfItsReplyIsLost) {
  TestCluster cluster(HibernationSetup());
  for (std::size_t id = 1; id <= 3; ++id) BroadcastLiveness(cluster, id, true);
  cluster.Elect(1);
  int lost = 0;
  cluster.hold = [&lost](const Message& m) {
    return m.type == MessageType::kHeartbeatReply && m.quiet && m.from == PeerId(3) && lost < 3;
  };
  for (int tick = 0; tick < 3 * kElectionTicks; ++tick) {
    cluster.TickAll();
    if (!cluster.network().empty()) ++lost;
    cluster.network().clear();
    EXPECT_TRUE(lost >= 3 || !cluster.raft(1).is_hibernated());
  }
  EXPECT_EQ(3, lost);
  EXPECT_TRUE(AllHibernated(cluster));
}

TEST(RaftHibernation, GroupHibernatesAlthoughRepliesTakeSeveralHeartbeatIntervals) {
  TestCluster cluster(HibernationSetup());
  for (std::size_t id = 1; id <= 3; ++id) BroadcastLiveness(cluster, id, true);
  cluster.Elect(1);
  cluster.hold = [](const Message& m) { return m.type == MessageType::kHeartbeatReply; };
  for (int tick = 0; tick < 3 * kElectionTicks; ++tick) {
    cluster.TickAll();
    // Both followers' replies to the three newest rounds stay in the network.
    while (cluster.network().size() > 6) cluster.Deliver(0);
  }
  EXPECT_TRUE(AllHibernated(cluster));
  cluster.hold = {};
  cluster.Settle();
  EXPECT_TRUE(AllHibernated(cluster));
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftHibernation, AgreementToAnEarlierRequestDoesNotCount) {
  TestCluster cluster(HibernationSetup());
  for (std::size_t id = 1; id <= 3; ++id) BroadcastLiveness(cluster, id, true);
  cluster.Elect(1);
  cluster.hold = [](const Message& m) {
    return m.type == MessageType::kHeartbeatReply && m.quiet && m.from == PeerId(3);
  };
  cluster.TickAll(2 * kElectionTicks);
  ASSERT_FALSE(cluster.network().empty());
  const Message earlier = cluster.network().back();
  cluster.ReadIndex(1);
  cluster.TickAll(2 * kElectionTicks);
  cluster.Inject(earlier);
  EXPECT_FALSE(cluster.raft(1).is_hibernated());
  cluster.Deliver(cluster.network().size() - 1);
  EXPECT_TRUE(cluster.raft(1).is_hibernated());
}

}  // namespace
}  // namespace rutile::raft
