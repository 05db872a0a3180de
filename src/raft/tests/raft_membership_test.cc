// Tests membership changes (Raft 4), with one test per rule.

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::SmallOptions;
using testing::TestCluster;
using Kind = ChangeStep::Kind;

ConfigurationChange Change(std::vector<ChangeStep> steps, Transition how = Transition::kAuto) {
  return {.transition = how, .steps = std::move(steps)};
}
ChangeStep Voter(std::uint64_t id) { return {Kind::kAddVoter, PeerId(id)}; }
ChangeStep Learner(std::uint64_t id) { return {Kind::kAddLearner, PeerId(id)}; }
ChangeStep Remove(std::uint64_t id) { return {Kind::kRemove, PeerId(id)}; }

std::vector<std::size_t> Nodes(std::vector<std::size_t> ids) { return ids; }

std::string Members(TestCluster& cluster, std::size_t id) {
  return ToString(cluster.raft(id).configuration());
}

class Membership : public ::testing::Test {
 protected:
  // Creates an idle cluster that is led by node 1.
  TestCluster& Begin(std::size_t voters, std::size_t learners = 0) {
    cluster_ = std::make_unique<TestCluster>(TestCluster::Setup{
        .voters = voters, .learners = learners, .initial_base = {Term(1), Index(1)}});
    cluster_->Elect(1);
    cluster_->TickAll(3);
    return *cluster_;
  }
  void TearDown() override { EXPECT_EQ("", cluster_->violation()); }
  // Proposes `change`, which must be accepted, and gives the cluster time to apply it.
  void ApplyChange(std::size_t leader, const ConfigurationChange& change) {
    const auto made = cluster_->ProposeChange(leader, change);
    ASSERT_TRUE(made.ok()) << made.status().ToString();
    cluster_->TickAll(4);
  }
  // Proposes `change`, checks that it has no effect, and returns the error.
  std::string RejectionOf(std::size_t id, const ConfigurationChange& change) {
    const std::string before = cluster_->Log(id) + Members(*cluster_, id);
    const std::string why = cluster_->ProposeChange(id, change).status().ToString();
    EXPECT_EQ(before, cluster_->Log(id) + Members(*cluster_, id));
    return why;
  }

  std::unique_ptr<TestCluster> cluster_;
};

TEST_F(Membership, AVoterIsAddedCatchesUpAndCounts) {
  TestCluster& c = Begin(1);
  ApplyChange(1, Change({Voter(2)}));
  for (std::size_t id : Nodes({1, 2})) EXPECT_EQ("voters (1,2)", Members(c, id));
  EXPECT_EQ(c.raft(1).tail().last(), c.machine(2).applied);
  c.PauseWriter(2);
  ASSERT_TRUE(c.Propose(1, "x"));
  c.Settle();
  EXPECT_LT(c.raft(1).tail().committed(), c.raft(1).tail().last().index);
  c.PauseWriter(2, false);
  c.Settle();
  EXPECT_EQ(c.raft(1).tail().committed(), c.raft(1).tail().last().index);
}

TEST_F(Membership, TakesEffectOnAppendOnLeaderAndFollower) {
  TestCluster& c = Begin(3);
  c.hold = [](const Message& m) { return m.type == MessageType::kAppendReply; };
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(3)})).ok());
  EXPECT_EQ("voters (1,2)", Members(c, 1));
  c.Settle();
  EXPECT_EQ("voters (1,2)", Members(c, 2));
  EXPECT_LT(c.raft(1).tail().committed(), c.raft(1).configuration_since());
}

TEST_F(Membership, IsRevertedWhenItsEntryIsTruncated) {
  TestCluster& c = Begin(3);
  c.Isolate(1);
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(2)})).ok());
  c.Settle();
  EXPECT_EQ("voters (1,3)", Members(c, 1));
  c.Elect(2);
  ASSERT_TRUE(c.raft(2).is_leader());
  c.Heal();
  c.TickAll(4);
  EXPECT_EQ("voters (1,2,3)", Members(c, 1));
  EXPECT_EQ(PeerId(2), c.raft(1).leader());
}

TEST_F(Membership, RejectionsStateTheReasonAndChangeNothing) {
  TestCluster& c = Begin(3);
  EXPECT_EQ("Unavailable: this peer does not lead", RejectionOf(2, Change({Voter(4)})));
  EXPECT_EQ("FailedPrecondition: the configuration is not joint", RejectionOf(1, {}));
  c.PauseApply(1);
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(3)})).ok());
  c.Settle();
  EXPECT_EQ("Unavailable: the change at 3@2 is not applied yet",
            RejectionOf(1, Change({Voter(4)})));
  c.PauseApply(1, false);
  c.Settle();
  c.PauseWriter(2);
  c.Transfer(1, 2);
  EXPECT_EQ("Unavailable: leadership is being handed over", RejectionOf(1, Change({Remove(2)})));
}

// Without this rule, single-server changes are unsafe. This is Ongaro's counterexample of 2015.
TEST_F(Membership, NoChangeBeforeAnEntryOfTheTermIsCommitted) {
  TestCluster& c = Begin(4);
  c.Isolate(1);
  ASSERT_TRUE(c.ProposeChange(1, Change({Voter(5)})).ok());  // Only node 1 gets this entry.
  c.Settle();
  c.hold = [](const Message& m) { return m.type == MessageType::kAppendReply; };
  c.Elect(2);
  ASSERT_TRUE(c.raft(2).is_leader());
  // Node 2 does not know about that change. Until it commits an entry of its term, its own change
  // could have quorums that are disjoint from that one's.
  EXPECT_EQ("Unavailable: no entry of this leader's term is committed yet",
            RejectionOf(2, Change({Remove(1)})));
  c.hold = nullptr;
  c.Settle();
  EXPECT_TRUE(c.ProposeChange(2, Change({Remove(1)})).ok());
  c.Settle();
  // Now that the change of node 2 is committed, node 1 cannot win with its log.
  c.Crash(1);
  c.Restart(1);
  ASSERT_EQ("voters (1,2,3,4,5)", Members(c, 1));
  c.Heal();
  for (std::size_t id : Nodes({2, 3})) {
    c.CutLink(id, 1);
    c.CutLink(1, id);
  }
  c.Elect(1);
  EXPECT_FALSE(c.raft(1).is_leader());
}

TEST_F(Membership, OneChangeAtATime) {
  TestCluster& c = Begin(3);
  c.PauseWriter(2);
  c.PauseWriter(3);
  ASSERT_TRUE(c.ProposeChange(1, Change({Voter(4)})).ok());
  c.PauseWriter(4);
  c.Settle();
  EXPECT_EQ("Unavailable: the change at 3@2 is not applied yet",
            RejectionOf(1, Change({Voter(5)})));
  for (std::size_t id : Nodes({2, 3, 4})) c.PauseWriter(id, false);
  c.Settle();
  EXPECT_TRUE(c.ProposeChange(1, Change({Voter(5)})).ok());
}

TEST_F(Membership, JointNeedsBothMajorities) {
  TestCluster& c = Begin(3);
  ApplyChange(1, Change({Learner(4)}));
  ApplyChange(1, Change({Learner(5)}));
  ASSERT_TRUE(
      c.ProposeChange(1, Change({Voter(4), Voter(5), Remove(2), Remove(3)}, Transition::kExplicit))
          .ok());
  EXPECT_EQ("voters (1,4,5) outgoing (1,2,3)", Members(c, 1));
  c.TickAll(3);
  const Index joint = c.raft(1).configuration_since();
  EXPECT_EQ(joint, c.raft(1).tail().committed());
  c.PauseWriter(2);
  c.PauseWriter(3);
  ASSERT_TRUE(c.Propose(1, "x"));
  c.Settle();
  EXPECT_EQ(joint, c.raft(1).tail().committed()) << "without the old majority";
  c.PauseWriter(2, false);
  c.Settle();
  EXPECT_EQ(joint.Next(), c.raft(1).tail().committed());
  c.PauseWriter(4);
  c.PauseWriter(5);
  ASSERT_TRUE(c.Propose(1, "y"));
  c.Settle();
  EXPECT_EQ(joint.Next(), c.raft(1).tail().committed()) << "without the new majority";
  // An election needs both majorities too.
  c.Crash(1);
  c.Elapse(Seconds(2));
  c.Campaign(2);
  c.Settle();
  c.PauseWriter(3, false);
  c.Settle();
  EXPECT_EQ(Role::kCandidate, c.raft(2).role());
  c.PauseWriter(4, false);
  c.PauseWriter(5, false);
  c.Settle();
  EXPECT_TRUE(c.raft(2).is_leader());
}

TEST_F(Membership, ExplicitJointLastsUntilItIsLeft) {
  TestCluster& c = Begin(3);
  ApplyChange(1, Change({Voter(4), Remove(3)}, Transition::kExplicit));
  EXPECT_EQ("voters (1,2,4) outgoing (1,2,3)", Members(c, 2));
  c.TickAll(20);
  EXPECT_EQ("voters (1,2,4) outgoing (1,2,3)", Members(c, 2));
  EXPECT_EQ("FailedPrecondition: the configuration is joint already",
            RejectionOf(1, Change({Voter(5), Voter(6)})));
  EXPECT_EQ("FailedPrecondition: a joint configuration must be left first",
            RejectionOf(1, Change({Voter(5)})));
  ApplyChange(1, {});
  EXPECT_EQ("voters (1,2,4)", Members(c, 2));
}

TEST_F(Membership, ImplicitJointIsLeftByTheLeaderOnceItIsApplied) {
  TestCluster& c = Begin(3);
  c.PauseApply(1);
  ASSERT_TRUE(c.ProposeChange(1, Change({Voter(4), Remove(3)})).ok());
  c.TickAll(4);
  EXPECT_EQ("voters (1,2,4) outgoing (1,2,3) auto leave", Members(c, 1));
  c.PauseApply(1, false);
  c.TickAll(4);
  for (std::size_t id : Nodes({1, 2, 4})) EXPECT_EQ("voters (1,2,4)", Members(c, id));
}

TEST_F(Membership, ANewLeaderLeavesTheJointConfigurationOfTheOld) {
  TestCluster& c = Begin(3);
  c.PauseApply(1);  // This keeps node 1 from leaving the joint configuration.
  ASSERT_TRUE(c.ProposeChange(1, Change({Voter(4), Remove(3)})).ok());
  c.TickAll(4);
  ASSERT_EQ("voters (1,2,4) outgoing (1,2,3) auto leave", Members(c, 2));
  c.Crash(1);
  c.TickAll(40);
  const std::size_t leader = c.Leader();
  ASSERT_NE(0u, leader);
  EXPECT_EQ("voters (1,2,4)", Members(c, leader));
}

TEST_F(Membership, AutoLeaveWaitsForALeaderTransfer) {
  TestCluster& c = Begin(3);
  c.PauseApply(1);
  ASSERT_TRUE(c.ProposeChange(1, Change({Voter(4), Remove(3)})).ok());
  c.TickAll(4);
  c.PauseWriter(2);
  ASSERT_TRUE(c.Propose(1, "x"));  // Node 2 has not persisted this, so TimeoutNow is delayed.
  c.Transfer(1, 2);
  c.PauseApply(1, false);
  c.Settle();
  EXPECT_EQ("voters (1,2,4) outgoing (1,2,3) auto leave", Members(c, 1));
  c.PauseWriter(2, false);
  c.TickAll(4);
  EXPECT_TRUE(c.raft(2).is_leader());
  EXPECT_EQ("voters (1,2,4)", Members(c, 2)) << "the new leader has left it";
}

TEST_F(Membership, RemovedLeaderStepsDownOnlyWhenItsRemovalIsCommitted) {
  TestCluster& c = Begin(3);
  c.PauseWriter(2);
  c.PauseWriter(3);
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(1)})).ok());
  c.Settle();
  EXPECT_TRUE(c.raft(1).is_leader());
  c.PauseWriter(2, false);
  c.Settle();
  EXPECT_TRUE(c.raft(1).is_leader())
      << "the leader does not count itself, and 2 is only half of (2,3)";
  c.PauseWriter(3, false);
  c.Settle();
  EXPECT_FALSE(c.raft(1).is_leader());
  EXPECT_TRUE(c.raft(1).tail().committed() >= c.raft(1).configuration_since());
  EXPECT_EQ(std::nullopt, c.raft(1).LeaseUntil());
  // The leader sent TimeoutNow, so a successor is elected without waiting for an election timeout.
  EXPECT_NE(0u, c.Leader());
  EXPECT_NE(1u, c.Leader());
  c.TickAll(40);
  EXPECT_EQ(Role::kFollower, c.raft(1).role()) << "it does not campaign";
}

TEST_F(Membership, PeerWithTheOnlyCopyOfItsOwnRemovalIsElectable) {
  TestCluster& c = Begin(2);
  c.Isolate(1);
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(1)})).ok());
  c.Settle();
  c.Crash(1);
  c.Restart(1);
  ASSERT_EQ("voters (2)", Members(c, 1));
  ASSERT_EQ("voters (1,2)", Members(c, 2));
  c.Heal();
  // Node 2 needs the vote of node 1, whose log is newer. Node 1 must therefore lead until its
  // removal is committed.
  c.TickAll(60);
  EXPECT_TRUE(c.raft(2).is_leader());
  EXPECT_EQ("voters (2)", Members(c, 2));
  EXPECT_EQ(Role::kFollower, c.raft(1).role());
  EXPECT_GE(c.raft(1).tail().committed(), c.raft(1).configuration_since());
}

TEST_F(Membership, DemotedLeaderStepsDownAndContinuesAsALearner) {
  TestCluster& c = Begin(3);
  ApplyChange(1, Change({Learner(1)}));
  EXPECT_FALSE(c.raft(1).is_leader());
  c.TickAll(4);
  const std::size_t leader = c.Leader();
  ASSERT_NE(0u, leader);
  ASSERT_TRUE(c.Propose(leader, "x"));
  c.TickAll(3);
  EXPECT_EQ(c.raft(leader).tail().last(), c.machine(1).applied);
}

TEST_F(Membership, TheCommitIndexMovesWhenTheQuorumShrinks) {
  TestCluster& c = Begin(2);
  c.PauseWriter(2);
  ASSERT_TRUE(c.Propose(1, "x"));
  c.Settle();
  const LogId last = c.raft(1).tail().last();
  EXPECT_LT(c.raft(1).tail().committed(), last.index);
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(2)})).ok());
  EXPECT_EQ(last.index, c.raft(1).tail().committed())
      << "the leader's durable entries are committed immediately";
  c.Settle();
  EXPECT_EQ(last.index.Next(), c.raft(1).tail().committed());
}

TEST_F(Membership, ReadsDoNotWaitForARemovedPeer) {
  TestCluster& c = Begin(2);
  c.Elapse(Seconds(2));  // The lease expires.
  c.hold = [](const Message& m) { return m.type == MessageType::kHeartbeatReply; };
  c.ReadIndex(1);
  c.Settle();
  EXPECT_TRUE(c.reads(1).empty());
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(2)})).ok());
  EXPECT_EQ(1u, c.reads(1).size());
}

TEST_F(Membership, LearnersGetAllEntriesButDoNotCountForQuorums) {
  TestCluster& c = Begin(2);
  ApplyChange(1, Change({Learner(3)}));
  EXPECT_EQ(c.raft(1).tail().last(), c.machine(3).applied);
  c.PauseWriter(2);
  ASSERT_TRUE(c.Propose(1, "x"));
  c.Settle();
  EXPECT_EQ(c.raft(1).tail().last(), c.raft(3).tail().last());
  EXPECT_LT(c.raft(1).tail().committed(), c.raft(1).tail().last().index);
  c.Crash(1);
  c.TickAll(40);
  EXPECT_EQ(Role::kFollower, c.raft(3).role()) << "it does not campaign";
}

TEST_F(Membership, ALearnerWithTheNewestLogDoesNotDeadlockElections) {
  TestCluster& c = Begin(3, 1);
  c.Isolate(1);
  ASSERT_TRUE(c.ProposeChange(1, Change({Voter(4), Remove(2)})).ok());
  c.Settle();
  c.hold = [](const Message& m) { return m.type == MessageType::kAppend && m.to == PeerId(2); };
  c.Elect(3);
  ASSERT_TRUE(c.raft(3).is_leader());
  c.Crash(3);
  c.network().clear();
  c.hold = nullptr;
  c.Heal();
  // Node 1 needs the vote of 4, whose log is newer. Node 2 needs the vote of 1, whose log is
  // longer.
  c.TickAll(400);
  ASSERT_NE(0u, c.Leader());
  EXPECT_TRUE(c.Propose(c.Leader(), "x"));
  c.TickAll(5);
  EXPECT_EQ("voters (1,2,3) learners (4)", Members(c, 1));
  EXPECT_EQ(c.raft(1).tail().last(), c.machine(1).applied);
}

TEST_F(Membership, ALearnerThatDoesNotKnowOfItsPromotionVotesWhenAsked) {
  TestCluster& c = Begin(2, 1);
  c.CutLink(1, 3);
  ASSERT_TRUE(c.ProposeChange(1, Change({Voter(3)})).ok());
  c.TickAll(3);
  ASSERT_EQ("voters (1,2,3)", Members(c, 2));
  ASSERT_EQ("voters (1,2) learners (3)", Members(c, 3));
  c.Crash(1);
  c.Elect(2);
  EXPECT_TRUE(c.raft(2).is_leader());
}

TEST_F(Membership, LeadershipIsTransferredOnlyToAnIncomingVoter) {
  TestCluster& c = Begin(3, 1);
  c.Transfer(1, 4);
  c.Settle();
  EXPECT_TRUE(c.raft(1).is_leader()) << "4 is a learner";
  ApplyChange(1, Change({Remove(3), Voter(4)}, Transition::kExplicit));
  c.Transfer(1, 3);
  c.Settle();
  EXPECT_TRUE(c.raft(1).is_leader()) << "3 is only an outgoing voter";
  c.Transfer(1, 4);
  c.Settle();
  EXPECT_TRUE(c.raft(4).is_leader());
}

TEST_F(Membership, NewVoterHasTimeToReplyBeforeTheQuorumCheck) {
  TestCluster& c = Begin(1);
  for (int tick = 0; tick < 9; ++tick) {  // Stops just before the quorum check.
    c.Elapse(testing::kTick);
    c.Tick(1);
  }
  c.hold = [](const Message& m) { return m.from == PeerId(2); };
  ASSERT_TRUE(c.ProposeChange(1, Change({Voter(2)})).ok());
  for (int tick = 0; tick < 8; ++tick) {
    c.Elapse(testing::kTick);
    c.Tick(1);
    c.Settle();
  }
  EXPECT_TRUE(c.raft(1).is_leader());
}

TEST_F(Membership, PeerThatReturnsWithANewIdStartsEmpty) {
  TestCluster& c = Begin(3);
  ApplyChange(1, Change({Remove(3)}));
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(c.Propose(1, "x"));
  c.TickAll(3);
  ASSERT_TRUE(c.ProposeChange(1, Change({Learner(4)})).ok());
  for (const PeerStatus& peer : c.raft(1).Peers()) {
    EXPECT_TRUE(peer.id != PeerId(4) || peer.match.IsZero());
    EXPECT_NE(PeerId(3), peer.id);
  }
  c.TickAll(4);
  EXPECT_EQ(c.raft(1).tail().last(), c.machine(4).applied);
}

TEST_F(Membership, RemovedPeerDoesNotDisruptTheGroup) {
  TestCluster& c = Begin(3);
  c.Isolate(3);
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(3)})).ok());
  c.TickAll(30);
  c.Heal();
  const Term term = c.raft(1).term();
  c.TickAll(60);
  EXPECT_EQ(term, c.raft(1).term());
  EXPECT_TRUE(c.raft(1).is_leader());
  EXPECT_EQ("voters (1,2,3)", Members(c, 3)) << "a removed peer is not notified";
}

TEST_F(Membership, ConfigurationSurvivesARestart) {
  TestCluster& c = Begin(3);
  ApplyChange(1, Change({Voter(4), Remove(3)}, Transition::kExplicit));
  for (const bool compact : {false, true}) {
    for (std::size_t id : Nodes({1, 2, 4})) {
      if (compact) c.Compact(id, c.machine(id).applied.index.value());
      c.FlushMachine(id);
      c.Crash(id);
      c.Restart(id);
      EXPECT_EQ("voters (1,2,4) outgoing (1,2,3)", Members(c, id)) << "compacted: " << compact;
    }
    c.TickAll(40);
  }
}

TEST_F(Membership, UncommittedConfigurationSurvivesARestart) {
  TestCluster& c = Begin(3);
  c.Isolate(1);
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(3)})).ok());
  c.Settle();
  c.Crash(1);
  c.Restart(1);
  EXPECT_EQ("voters (1,2)", Members(c, 1));
  c.Heal();
  c.Elect(2);  // Node 2 lacks the entry, so it uses the old configuration.
  c.TickAll(4);
  EXPECT_EQ("voters (1,2,3)", Members(c, 1)) << "a truncation still reverts the configuration";
}

// A delayed message repeats a change that later changes have superseded. The receiver has restarted
// since, and may no longer have those later entries in memory.
TEST_F(Membership, DelayedMessageDoesNotRestoreAnOldConfiguration) {
  TestCluster& c = Begin(3);
  std::vector<Message> old;
  c.hold = [&old](const Message& m) {
    if (m.type == MessageType::kAppend && m.to == PeerId(2) && !m.slice.empty()) old.push_back(m);
    return false;
  };
  ApplyChange(1, Change({Learner(4)}));
  c.hold = nullptr;
  ASSERT_FALSE(old.empty());
  ApplyChange(1, Change({Voter(4)}));
  ApplyChange(1, Change({Remove(3)}));
  ASSERT_TRUE(c.Propose(1, "x"));
  c.TickAll(4);
  c.FlushMachine(2);
  // Each restart loads a random part of the log into memory.
  for (int i = 0; i < 20; ++i) {
    c.Crash(2);
    c.Restart(2);
    for (const Message& message : old) {
      c.Inject(message);
      c.Settle();
      ASSERT_EQ("voters (1,2,4)", Members(c, 2));
    }
  }
}

TEST_F(Membership, ConfigurationIsCorrectAfterASnapshot) {
  TestCluster& c = Begin(3);
  c.Isolate(3);
  ApplyChange(1, Change({Voter(4), Learner(2)}, Transition::kExplicit));
  ASSERT_TRUE(c.Propose(1, "x"));
  c.TickAll(2);
  c.Compact(1, c.machine(1).applied.index.value());
  c.Heal();
  c.TickAll(30);
  EXPECT_EQ("voters (1,3,4) outgoing (1,2,3) learners next (2)", Members(c, 3));
  EXPECT_EQ(c.machine(1).applied, c.raft(3).tail().base());
}

// A snapshot must carry the configuration that was in effect at its index, and not the sender's
// current one.
TEST_F(Membership, ConfigurationAtALogIndex) {
  TestCluster& c = Begin(3);
  const Index before = c.raft(1).tail().last().index;
  ApplyChange(1, Change({Remove(3)}));
  const Index removed = c.raft(1).configuration_since();
  c.PauseWriter(2);
  ASSERT_TRUE(c.ProposeChange(1, Change({Learner(4)})).ok());
  EXPECT_EQ("voters (1,2,3)", ToString(c.raft(1).ConfigurationAt(before)));
  EXPECT_EQ("voters (1,2)", ToString(c.raft(1).ConfigurationAt(removed)));
  EXPECT_EQ("voters (1,2) learners (4)",
            ToString(c.raft(1).ConfigurationAt(c.raft(1).tail().last().index)));
  c.Compact(1, removed.value());
  EXPECT_EQ("voters (1,2)", ToString(c.raft(1).ConfigurationAt(removed)));
}

// A sole voter normally campaigns immediately. It must wait, however, if the leader that made it
// the sole voter may not know yet that the change is committed, and may still serve lease reads.
TEST_F(Membership, NewSoleVoterWaitsForThePreviousLeadersLease) {
  TestCluster& c = Begin(2);
  c.hold = [](const Message& m) { return m.to == PeerId(1); };
  ASSERT_TRUE(c.ProposeChange(1, Change({Remove(1)})).ok());
  c.Settle();
  ASSERT_EQ("voters (2)", Members(c, 2));
  ASSERT_TRUE(c.raft(1).is_leader());
  c.Elapse(testing::kTick);
  c.Tick(2);
  c.Settle();
  EXPECT_FALSE(c.raft(2).is_leader());
  for (int tick = 0; tick < 12; ++tick) {
    c.Elapse(testing::kTick);
    c.Tick(2);
    c.Settle();
  }
  EXPECT_TRUE(c.raft(2).is_leader());
}

TEST_F(Membership, ContextIsStoredInTheEntry) {
  TestCluster& c = Begin(1);
  ASSERT_TRUE(c.ProposeChange(1, {.steps = {Learner(2)}, .context = std::string("a\0b", 3)}).ok());
  const LogTail& tail = c.raft(1).tail();
  const auto slice = tail.Read(tail.last().index.Prev(), tail.last().index, SIZE_MAX);
  std::string_view context;
  EXPECT_TRUE(DecodeConfiguration(slice->entries[0].payload.view(), &context).has_value());
  EXPECT_EQ(std::string_view("a\0b", 3), context);
}

// A host uses these values to decide which peers have caught up (Raft 4.2.1) and which are
// unresponsive.
TEST_F(Membership, LeaderReportsWhichPeersKeepUp) {
  TestCluster& c = Begin(3);
  const int period = SmallOptions().election_ticks;
  const auto peer = [&](std::size_t id) {
    for (const PeerStatus& one : c.raft(1).Peers()) {
      if (one.id == PeerId(id)) return one;
    }
    return PeerStatus();
  };
  ASSERT_TRUE(c.Propose(1, "x"));
  c.TickAll(period);
  const Index catch_up = c.raft(1).catch_up_index();
  EXPECT_EQ(c.raft(1).tail().committed(), catch_up);
  EXPECT_EQ(Index(), c.raft(2).catch_up_index()) << "it does not lead";

  c.Isolate(3);
  ASSERT_TRUE(c.Propose(1, "y"));
  c.Settle();
  EXPECT_EQ(catch_up, c.raft(1).catch_up_index())
      << "the value may be up to one election timeout old";
  EXPECT_LT(catch_up, c.raft(1).tail().committed());
  EXPECT_TRUE(peer(3).lately_active);
  c.TickAll(period);
  EXPECT_FALSE(peer(3).active);
  EXPECT_TRUE(peer(3).lately_active) << "it has been silent for only one check interval";
  EXPECT_LT(peer(3).match, c.raft(1).catch_up_index());
  c.TickAll(period);
  EXPECT_FALSE(peer(3).lately_active);
  EXPECT_TRUE(peer(2).lately_active);

  c.Heal();
  c.TickAll(period);
  EXPECT_TRUE(peer(3).lately_active);
  EXPECT_GE(peer(3).match, c.raft(1).catch_up_index());
}

}  // namespace
}  // namespace rutile::raft
