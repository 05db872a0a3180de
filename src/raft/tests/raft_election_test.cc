// Tests leader election (Raft 5.2, 5.4.1, 6.4.1 and 9.6), with one test per rule. Codes such as F12
// identify known bugs; see "Kinds of bugs" in docs/internals/scenarios.md.

#include <gtest/gtest.h>

#include <set>
#include <utility>

#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::kTick;
using testing::SmallOptions;
using testing::TestCluster;

TEST(RaftElection, OnlyAnUpToDateLogCanWin) {
  TestCluster cluster({.logs = {{1, 1, 2}, {1, 1}, {1, 1, 1, 1}}});
  cluster.Elect(2);
  EXPECT_EQ(0u, cluster.Leader()) << "the candidate's log is shorter";
  cluster.Elect(3);
  EXPECT_EQ(3u, cluster.Leader()) << "1 rejects the vote, but 2 has a shorter log and grants it";
  TestCluster other({.logs = {{1, 1, 2}, {1, 1, 2}, {1, 1, 1, 1}}});
  other.Elect(3);
  EXPECT_EQ(0u, other.Leader()) << "the candidate's log is longer but ends in an older term";
  other.Elect(1);
  other.Elect(1);
  EXPECT_EQ(1u, other.Leader());
}

TEST(RaftElection, TwoCandidatesOfOneTermCannotBothWin) {
  TestCluster cluster({.voters = 4});
  cluster.Campaign(1);
  cluster.Campaign(2);
  cluster.Settle();
  // Winning takes three of the four votes, so at most one candidate can win.
  int leaders = 0;
  for (std::size_t id = 1; id <= 4; ++id) leaders += cluster.raft(id).is_leader() ? 1 : 0;
  EXPECT_LE(leaders, 1);
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftElection, BetterCandidateEndsASplitVoteWithoutAnotherTimeout) {
  for (const bool is_first_ahead : {false, true}) {
    TestCluster::Setup setup{.logs = {{1}, {1}, {1}}};
    if (is_first_ahead) setup.logs.front().push_back(1);
    TestCluster cluster(setup);
    cluster.Isolate(3);
    cluster.Campaign(1);
    cluster.Campaign(2);
    cluster.Settle();
    ASSERT_EQ(0U, cluster.Leader());
    cluster.TickAll(testing::kElectionTicks / 5);
    EXPECT_EQ(is_first_ahead ? 1U : 2U, cluster.Leader());
    EXPECT_EQ("", cluster.violation());
  }
}

// Only a bare majority is up, so a candidate needs all of its votes.
TEST(RaftElection, BestOfManyCandidatesEndsASplitVoteInTheNextTerm) {
  for (std::size_t voters = 4; voters <= 9; ++voters) {
    const std::size_t live = voters / 2 + 1;
    for (std::size_t candidates = 2; candidates <= live; ++candidates) {
      SCOPED_TRACE(::testing::Message() << candidates << " candidates of " << voters << " voters");
      TestCluster cluster({.voters = voters});
      for (std::size_t id = live + 1; id <= voters; ++id) cluster.Isolate(id);
      for (std::size_t id = 1; id <= candidates; ++id) cluster.Campaign(id);
      cluster.Settle();
      ASSERT_EQ(0U, cluster.Leader());
      const Term split_term = cluster.raft(1).term();
      cluster.TickAll(testing::kElectionTicks / 5);
      EXPECT_EQ(candidates, cluster.Leader());
      EXPECT_EQ(split_term.Next(), cluster.raft(1).term());
      EXPECT_EQ("", cluster.violation());
    }
  }
}

TEST(RaftElection, VoteIsSentOnceItIsDurable) {
  TestCluster cluster({});
  cluster.PauseWriter(2);
  cluster.PauseWriter(3);
  cluster.Campaign(1);
  cluster.Settle();
  EXPECT_FALSE(cluster.InNetwork(MessageType::kVoteReply, 2, 1));
  EXPECT_FALSE(cluster.raft(1).is_leader());
  cluster.CompleteWrite(2);
  EXPECT_TRUE(cluster.InNetwork(MessageType::kVoteReply, 2, 1));
  cluster.Settle();
  EXPECT_TRUE(cluster.raft(1).is_leader());
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftElection, OnlyADurableVoteSurvivesARestart) {
  for (const bool durable : {true, false}) {
    TestCluster cluster({});
    cluster.hold = [](const Message& m) { return m.type == MessageType::kVoteReply; };
    cluster.PauseWriter(3);
    cluster.Isolate(2);
    cluster.Campaign(1);
    cluster.Settle();
    cluster.Crash(3, durable ? 1 : 0);
    cluster.PauseWriter(3, false);
    cluster.Restart(3);
    cluster.Elapse(Seconds(1));
    cluster.Heal();
    cluster.Isolate(1);
    cluster.hold = nullptr;
    cluster.Campaign(2);  // Campaigns in the same term as node 1 did.
    cluster.Settle();
    EXPECT_EQ(durable ? 0u : 2u, cluster.Leader());
    EXPECT_EQ("", cluster.violation());
  }
}

TEST(RaftElection, OwnVoteCountsWhenItIsDurable) {
  TestCluster cluster({});
  cluster.PauseWriter(1);
  cluster.Campaign(1);
  cluster.Settle();
  EXPECT_TRUE(cluster.network().empty()) << "no vote is requested before the own vote is durable";
  EXPECT_EQ(Role::kCandidate, cluster.raft(1).role());
  cluster.CompleteWrite(1);
  cluster.Settle();
  EXPECT_TRUE(cluster.raft(1).is_leader());
}

TEST(RaftElection, SoleVoterCampaignsAtTheFirstTickAndLeadsOnceItsVoteIsDurable) {
  TestCluster cluster({.voters = 1, .learners = 1, .fresh = false});
  cluster.PauseWriter(1);
  for (int i = 0; i < 50; ++i) cluster.Tick(1);
  EXPECT_EQ(Role::kCandidate, cluster.raft(1).role());
  EXPECT_EQ(Term(1), cluster.raft(1).term());
  cluster.CompleteWrite(1);
  EXPECT_TRUE(cluster.raft(1).is_leader());
  EXPECT_EQ(Index(0), cluster.raft(1).tail().committed());
  cluster.CompleteWrite(1);
  EXPECT_EQ(Index(1), cluster.raft(1).tail().committed());
}

TEST(RaftElection, TimeoutsAreRandomBetweenOneAndOneAndAHalf) {
  std::set<int> seen;
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    TestCluster cluster({.seed = seed});
    int ticks = 0;
    while (cluster.raft(1).role() == Role::kFollower) {
      cluster.Elapse(kTick);
      cluster.Tick(1);
      ++ticks;
    }
    seen.insert(ticks);
  }
  EXPECT_EQ((std::set<int>{10, 11, 12, 13, 14}), seen);
}

TEST(RaftElection, LearnerDoesNotCampaignButVotesWhenAsked) {
  TestCluster cluster({.voters = 3, .learners = 1});
  for (int i = 0; i < 100; ++i) cluster.Tick(4);
  cluster.Campaign(4);
  EXPECT_EQ(Role::kFollower, cluster.raft(4).role());
  // The candidate knows a newer configuration in which 4 is a voter (known bug F12).
  Message request{.type = MessageType::kVote, .from = PeerId(9), .to = PeerId(4), .term = Term(3)};
  cluster.hold = [](const Message&) { return true; };
  cluster.Inject(request);
  cluster.Settle();
  ASSERT_EQ(1u, cluster.network().size());
  EXPECT_TRUE(cluster.network().front().granted);
}

TEST(RaftElection, CandidateYieldsToTheLeaderOfItsTerm) {
  TestCluster cluster({});
  cluster.CutLink(2, 1);
  cluster.CutLink(2, 3);
  cluster.Campaign(2);
  cluster.Settle();
  cluster.Elect(1);
  ASSERT_EQ(cluster.raft(1).term(), cluster.raft(2).term());
  EXPECT_EQ(Role::kFollower, cluster.raft(2).role());
  EXPECT_EQ(PeerId(1), cluster.raft(2).leader());
}

// --- Pre-vote (9.6) and leader stickiness (6.4.1).

TEST(RaftElection, PartitionedNodeDoesNotDisturb) {
  TestCluster cluster({});
  cluster.Elect(1);
  const Term term = cluster.raft(1).term();
  cluster.Isolate(3);
  cluster.TickAll(100);
  EXPECT_EQ(term, cluster.raft(3).term()) << "its pre-votes were not granted";
  cluster.Heal();
  cluster.TickAll(20);
  EXPECT_EQ(term, cluster.raft(1).term());
  EXPECT_TRUE(cluster.raft(1).is_leader());
  EXPECT_EQ(PeerId(1), cluster.raft(3).leader());
}

TEST(RaftElection, GrantedPreVoteIsNotAVote) {
  TestCluster cluster({.voters = 5});
  cluster.hold = [](const Message& m) { return m.type == MessageType::kPreVoteReply; };
  while (cluster.raft(1).role() == Role::kFollower) {
    cluster.Elapse(kTick);
    cluster.Tick(1);
  }
  cluster.Settle();
  ASSERT_TRUE(cluster.InNetwork(MessageType::kPreVoteReply, 2, 1));
  for (std::size_t id = 2; id <= 5; ++id) cluster.CutLink(1, id);
  cluster.Campaign(1);
  cluster.hold = nullptr;
  cluster.Settle();
  EXPECT_EQ(Role::kCandidate, cluster.raft(1).role());
}

TEST(RaftElection, VotesAreRejectedWhileThereIsALeader) {
  TestCluster cluster({});
  cluster.Elect(1);
  const Term term = cluster.raft(2).term();
  cluster.CutLink(3, 1);
  cluster.Campaign(3);
  cluster.Settle();
  EXPECT_FALSE(cluster.raft(3).is_leader());
  EXPECT_EQ(term, cluster.raft(2).term()) << "the voter does not even adopt the candidate's term";
}

// Node 3 has a higher term and a shorter log, so it can neither win nor accept the leader's
// messages. The leader learns the term from its replies, and a new election lets it rejoin (known
// bug F1).
TEST(RaftElection, NodeWithAHigherTermIsNotStuck) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.Isolate(3);
  cluster.Campaign(3);
  cluster.Settle();
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.Settle();
  cluster.Heal();
  cluster.TickAll(60);
  ASSERT_NE(0u, cluster.Leader());
  EXPECT_NE(3u, cluster.Leader());
  EXPECT_EQ(cluster.raft(1).term(), cluster.raft(3).term());
  EXPECT_EQ(cluster.Log(1), cluster.Log(3));
}

// A restarted peer cannot know whether a leader's lease still depends on it (known bug F9).
TEST(RaftElection, VotesAreRejectedAfterARestart) {
  TestCluster cluster({.fresh = false});
  cluster.Campaign(1);
  cluster.Settle();
  EXPECT_FALSE(cluster.raft(1).is_leader());
  cluster.Elapse(SmallOptions().vote_refusal);
  cluster.Campaign(1);
  cluster.Settle();
  EXPECT_TRUE(cluster.raft(1).is_leader());
}

// After a restart, a peer rejects votes for exactly Options::vote_refusal.
TEST(RaftElection, VotesAreRejectedForOneLeaseAfterARestart) {
  const Duration refusal = SmallOptions().vote_refusal;
  for (const Duration wait : {refusal - Milliseconds(1), refusal}) {
    TestCluster cluster({});
    cluster.Elect(1);
    cluster.TickAll(4);
    ASSERT_TRUE(cluster.raft(1).LeaseUntil().has_value());
    cluster.Isolate(1);
    cluster.Elapse(Milliseconds(500));  // The lease that depends on 2 outlasts its restart.
    cluster.Crash(2);
    cluster.Restart(2);
    ASSERT_LT(cluster.now(), *cluster.raft(1).LeaseUntil());
    cluster.Elapse(wait);
    cluster.Campaign(3);
    cluster.Settle();
    EXPECT_EQ(wait == refusal, cluster.raft(3).is_leader());
    EXPECT_EQ("", cluster.violation());
  }
}

// Delayed ticks can arrive in a burst, but the lease that depends on this peer is measured by the
// clock.
TEST(RaftElection, BurstOfTicksDoesNotOutrunTheClock) {
  TestCluster cluster({});
  cluster.Elect(1);
  for (int i = 0; i < 100; ++i) cluster.Tick(2);
  EXPECT_EQ(Role::kFollower, cluster.raft(2).role());
  cluster.Elapse(SmallOptions().vote_refusal);
  cluster.Tick(2);
  EXPECT_EQ(Role::kPreCandidate, cluster.raft(2).role());
}

// --- CheckQuorum.

TEST(RaftElection, LeaderWithoutAQuorumStepsDown) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.TickAll(30);
  ASSERT_TRUE(cluster.raft(1).is_leader());
  cluster.Isolate(1);
  cluster.TickAll(60);
  EXPECT_FALSE(cluster.raft(1).is_leader());
  EXPECT_NE(0u, cluster.Leader()) << "the others have elected a new leader";
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftElection, LeaderStaysWithABareQuorum) {
  TestCluster cluster({.voters = 5});
  cluster.Elect(1);
  cluster.Isolate(4);
  cluster.Isolate(5);
  cluster.TickAll(100);
  EXPECT_TRUE(cluster.raft(1).is_leader());
}

// Replies from learners count neither for commits nor for CheckQuorum.
TEST(RaftElection, LearnersDoNotMakeAQuorum) {
  TestCluster cluster({.voters = 2, .learners = 2});
  cluster.Elect(1);
  cluster.Isolate(2);
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.TickAll(5);
  EXPECT_EQ(Index(1), cluster.raft(1).tail().committed());
  cluster.TickAll(20);
  EXPECT_FALSE(cluster.raft(1).is_leader());
}

// --- Partial partitions, which need both pre-vote and CheckQuorum (known bug F6).

// Cuts all links except those in `links`, which work in both directions.
void ConnectOnly(TestCluster& cluster, const std::set<std::pair<std::size_t, std::size_t>>& links) {
  cluster.Heal();
  for (std::size_t from = 1; from <= cluster.size(); ++from) {
    for (std::size_t to = 1; to <= cluster.size(); ++to) {
      if (!links.contains({from, to}) && !links.contains({to, from})) cluster.CutLink(from, to);
    }
  }
}

// Succeeds if `leader` keeps its leadership and term for 100 ticks, and can then commit an entry.
::testing::AssertionResult StaysLeaderAndCommits(TestCluster& cluster, std::size_t leader) {
  const Term term = cluster.raft(leader).term();
  for (int tick = 0; tick < 100; ++tick) {
    cluster.TickAll();
    if (cluster.Leader() != leader || cluster.raft(leader).term() != term) {
      return ::testing::AssertionFailure() << "lost leadership after " << tick << " ticks";
    }
  }
  const Index last = cluster.raft(leader).tail().last().index;
  cluster.Propose(leader, "x");
  cluster.Settle();
  if (cluster.raft(leader).tail().committed() == last.Next()) {
    return ::testing::AssertionSuccess();
  }
  return ::testing::AssertionFailure() << "commits nothing";
}

// The link between the leader and one of two followers is down, as in Cloudflare's switch failure
// of 2 November 2020. Without pre-vote, leadership would move back and forth until the link
// recovers.
TEST(RaftElection, PartialPartitionCloudflare2020) {
  for (const std::size_t leader : {1u, 3u}) {
    TestCluster cluster({});
    cluster.Elect(leader);
    ConnectOnly(cluster, {{1, 2}, {2, 3}});
    EXPECT_TRUE(StaysLeaderAndCommits(cluster, leader)) << leader;
    EXPECT_EQ("", cluster.violation());
  }
}

// Howard and Abraham's example: three of five nodes are fully connected, and each of the other two
// reaches one of them. In the second part, the leader is such an outer node, and every majority
// includes the one node that still hears it.
TEST(RaftElection, PartialPartitionOfFive) {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    TestCluster cluster({.voters = 5, .seed = seed});
    cluster.Elect(3);
    ConnectOnly(cluster, {{1, 2}, {2, 3}, {1, 3}, {2, 4}, {3, 5}});
    EXPECT_TRUE(StaysLeaderAndCommits(cluster, 3)) << seed;
    cluster.Heal();
    cluster.TickAll(20);
    cluster.Elect(4);
    ASSERT_TRUE(cluster.raft(4).is_leader()) << seed;
    ConnectOnly(cluster, {{1, 2}, {2, 3}, {1, 3}, {2, 4}});
    cluster.TickAll(60);
    const std::size_t leader = cluster.Leader();
    EXPECT_TRUE(leader >= 1 && leader <= 3) << leader << " with seed " << seed;
    EXPECT_FALSE(cluster.raft(4).is_leader());
    EXPECT_TRUE(StaysLeaderAndCommits(cluster, leader)) << seed;
    EXPECT_EQ("", cluster.violation());
  }
}

// Only the links of node 3 work, so no other node reaches a majority. CheckQuorum must make the old
// leader step down, so that 3 stops following it and wins.
TEST(RaftElection, PartialPartitionBridge) {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    TestCluster cluster({.voters = 5, .seed = seed});
    cluster.Elect(1);
    ConnectOnly(cluster, {{1, 3}, {2, 3}, {3, 4}, {3, 5}});
    cluster.TickAll(80);
    EXPECT_FALSE(cluster.raft(1).is_leader());
    EXPECT_EQ(3u, cluster.Leader()) << seed;
    EXPECT_TRUE(StaysLeaderAndCommits(cluster, 3)) << seed;
    EXPECT_EQ("", cluster.violation());
  }
}

// Each node reaches only its neighbors. The inner nodes can lead. The two ends cannot, and must not
// disrupt the leader.
TEST(RaftElection, PartialPartitionChain) {
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    TestCluster cluster({.voters = 5, .seed = seed});
    cluster.Elect(1);
    ConnectOnly(cluster, {{1, 2}, {2, 3}, {3, 4}, {4, 5}});
    cluster.TickAll(60);
    const std::size_t leader = cluster.Leader();
    EXPECT_TRUE(leader >= 2 && leader <= 4) << leader << " with seed " << seed;
    EXPECT_FALSE(cluster.raft(1).is_leader());
    EXPECT_TRUE(StaysLeaderAndCommits(cluster, leader)) << seed;
    EXPECT_EQ("", cluster.violation());
  }
}

}  // namespace
}  // namespace rutile::raft
