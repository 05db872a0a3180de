// Tests impaired peers, whose disk has lost entries that they had acknowledged. See
// HardState::impaired_until.

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "raft/testing/lone_server.h"
#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::LoneServer;
using testing::TestCluster;

constexpr LogId At(std::uint64_t term, std::uint64_t index) { return {Term(term), Index(index)}; }

// Returns a peer that has only three entries of term 1 left. Its log used to end at `until`, in
// term 2.
LoneServer::Setup Impaired(LogId until = At(2, 6)) {
  return {.log = {1, 1, 1}, .state = {.term = Term(2), .impaired_until = until}};
}

// Returns whether an impaired peer grants a request of `type` from a log that ends at `last`.
bool Grants(MessageType type, LogId last) {
  LoneServer server(Impaired(At(2, 6)));
  Message request = server.From(2, type, 4);
  request.last_log = last;
  server.Step(std::move(request));
  const std::vector<Message> replies = server.TakeMessages();
  EXPECT_EQ(replies.size(), 1u);
  EXPECT_TRUE(server.raft().hard_state().impaired_until);
  return std::ranges::any_of(replies, &Message::granted);
}

TEST(RaftImpaired, ComparesACandidateWithTheLostLog) {
  for (const MessageType type : {MessageType::kPreVote, MessageType::kVote}) {
    EXPECT_FALSE(Grants(type, At(1, 9)));
    EXPECT_FALSE(Grants(type, At(2, 5)));
    EXPECT_TRUE(Grants(type, At(2, 6)));
    EXPECT_TRUE(Grants(type, At(3, 4)));
  }
}

TEST(RaftImpaired, NeverCampaigns) {
  LoneServer server(Impaired());
  for (int i = 0; i < 100; ++i) server.Tick();
  server.Campaign();
  EXPECT_EQ(server.raft().role(), Role::kFollower);
  server.Step(server.Append(2, 2, At(1, 3), {}));
  server.Step(server.From(2, MessageType::kTimeoutNow, 2));
  EXPECT_EQ(server.raft().role(), Role::kFollower);
  EXPECT_EQ(server.raft().term(), Term(2));
}

TEST(RaftImpaired, FlagsEveryReplyAsImpaired) {
  LoneServer server(Impaired());
  server.Step(server.From(2, MessageType::kHeartbeat, 2));
  server.Step(server.Append(2, 2, At(2, 6), {2}));
  server.Step(server.Append(2, 2, At(1, 3), {2}));
  const std::vector<Message> replies = server.TakeMessages();
  ASSERT_EQ(replies.size(), 3u);
  for (const Message& reply : replies) EXPECT_TRUE(reply.impaired) << ToString(reply);
  EXPECT_TRUE(replies[1].rejected);
  EXPECT_EQ(replies[1].hint, At(1, 3));
}

TEST(RaftImpaired, IsNotPoisonedByACommitIndexInTheLostRange) {
  LoneServer server(Impaired());
  Message heartbeat = server.From(2, MessageType::kHeartbeat, 2);
  heartbeat.commit = Index(5);
  server.Step(std::move(heartbeat));
  EXPECT_FALSE(server.raft().poisoned());
  EXPECT_EQ(server.raft().tail().committed(), Index(3));
}

TEST(RaftImpaired, RecoversWhenItsLogIsAsUpToDateAsTheLostOne) {
  LoneServer server(Impaired(At(2, 6)));
  server.Step(server.Append(2, 2, At(1, 3), {2, 2}, 5));
  EXPECT_TRUE(server.raft().hard_state().impaired_until)
      << "reaching the commit index is not enough";
  EXPECT_EQ(server.raft().tail().committed(), Index(5));
  server.TakeWrites();
  server.Step(server.Append(2, 2, At(2, 5), {2}, 5));
  EXPECT_FALSE(server.raft().hard_state().impaired_until);
  const std::vector<LogWrite> writes = server.TakeWrites();
  ASSERT_FALSE(writes.empty());
  ASSERT_TRUE(writes.back().hard_state) << "the recovery is persisted";
  EXPECT_FALSE(writes.back().hard_state->impaired_until);
}

TEST(RaftImpaired, RecoversWithAShorterLogOfALaterTerm) {
  LoneServer server(Impaired(At(2, 6)));
  server.Step(server.Append(3, 3, At(1, 3), {3}));
  EXPECT_FALSE(server.raft().hard_state().impaired_until);
  server.TakeMessages();
  EXPECT_EQ(server.raft().role(), Role::kFollower);
  for (int i = 0; i < 20; ++i) server.Tick();
  EXPECT_EQ(server.raft().role(), Role::kPreCandidate);
}

TEST(RaftImpaired, DoesNotRecoverWithALongerLogOfAnEarlierTerm) {
  LoneServer server(Impaired(At(2, 6)));
  server.Step(server.Append(2, 2, At(1, 3), {1, 1, 1, 1, 1}));
  EXPECT_TRUE(server.raft().hard_state().impaired_until);
}

TEST(RaftImpaired, RecoversWithALaterSnapshot) {
  LoneServer server(Impaired(At(2, 6)));
  Message snapshot = server.From(2, MessageType::kSnapshot, 3);
  snapshot.snapshot = SnapshotMeta{.id = At(3, 8), .configuration = server.raft().configuration()};
  server.Step(std::move(snapshot));
  EXPECT_FALSE(server.raft().hard_state().impaired_until);
}

TEST(RaftImpaired, NewTermDoesNotEndTheImpairment) {
  LoneServer server(Impaired());
  server.Step(server.From(2, MessageType::kHeartbeat, 7));
  ASSERT_EQ(server.raft().term(), Term(7));
  ASSERT_TRUE(server.raft().hard_state().impaired_until);
  EXPECT_EQ(*server.raft().hard_state().impaired_until, At(2, 6));
}

// --- Groups.

class ImpairedGroup : public ::testing::Test {
 protected:
  // Node 1 leads, and all nodes have its entries.
  void SetUp() override {
    cluster_.Elect(1);
    for (const char* payload : {"a", "b", "c"}) cluster_.Propose(1, payload);
    cluster_.Settle();
    ASSERT_EQ(cluster_.Log(3), cluster_.Log(1));
  }
  void TearDown() override { EXPECT_EQ(cluster_.violation(), ""); }

  // Makes the crashed node `id` lose its last `before` + 1 entries.
  void Damage(std::size_t id, std::uint64_t before = 0) {
    const std::uint64_t last = cluster_.disk(id).last().index.value();
    cluster_.LoseEntries(id, last - before);
    ASSERT_TRUE(IsImpaired(id));
  }
  bool IsImpaired(std::size_t id) {
    return cluster_.disk(id).hard_state.impaired_until.has_value();
  }
  Index Match(std::size_t leader, std::size_t of) {
    for (const PeerStatus& peer : cluster_.raft(leader).Peers()) {
      if (peer.id == PeerId(of)) return peer.match;
    }
    return {};
  }
  // Proposes an entry that only the nodes in `by` receive. No follower learns that it is committed.
  void Commit(std::size_t leader, const std::vector<std::size_t>& by) {
    for (const std::size_t id : {1u, 2u, 3u}) {
      if (std::find(by.begin(), by.end(), id) == by.end()) cluster_.Isolate(id);
    }
    cluster_.hold = [leader](const Message& m) {
      return m.from == PeerId(leader) && (m.type == MessageType::kHeartbeat || m.slice.empty());
    };
    cluster_.Propose(leader, "d");
    cluster_.Settle();
    cluster_.Heal();
  }

  TestCluster cluster_{TestCluster::Setup()};
};

// This is the case that impairment exists for. Nodes 1 and 2 have committed an entry that 3 has
// never seen, and 2 then loses it. If 2 voted by what it has left, 3 would become leader without
// the entry.
TEST_F(ImpairedGroup, ImpairedAndLaggingPeersCannotElectALeader) {
  Commit(1, {1, 2});
  const Index committed = cluster_.raft(1).tail().committed();
  ASSERT_EQ(committed, cluster_.raft(1).tail().last().index);
  cluster_.Crash(1);
  cluster_.Crash(2);
  Damage(2);
  cluster_.network().clear();
  cluster_.hold = nullptr;
  cluster_.Restart(2);
  cluster_.TickAll(100);
  EXPECT_EQ(cluster_.Leader(), 0u);
  EXPECT_TRUE(IsImpaired(2));
  cluster_.Restart(1);
  cluster_.TickAll(100);
  EXPECT_EQ(cluster_.Leader(), 1u);
  EXPECT_FALSE(IsImpaired(2));
  EXPECT_EQ(cluster_.Log(2), cluster_.Log(1));
  EXPECT_GE(cluster_.raft(2).tail().committed(), committed);
}

// Only a leader can repair node 2, and there is no majority without node 2.
TEST_F(ImpairedGroup, ImpairedPeerElectsOneThatHasItsLostEntries) {
  cluster_.Crash(1);
  cluster_.Crash(2);
  Damage(2, 2);
  cluster_.Restart(2);
  cluster_.TickAll(100);
  EXPECT_EQ(cluster_.Leader(), 3u);
  EXPECT_FALSE(IsImpaired(2));
  EXPECT_EQ(cluster_.Log(2), cluster_.Log(3));
}

TEST_F(ImpairedGroup, OnePeerWithTheWholeLogRepairsAMajority) {
  cluster_.PauseApply(1);
  cluster_.Propose(1, "d");
  cluster_.Settle();
  for (const std::size_t id : {1u, 2u}) {
    cluster_.Crash(id);
    Damage(id);
    cluster_.PauseApply(id, false);
    cluster_.Restart(id);
  }
  cluster_.TickAll(100);
  EXPECT_EQ(cluster_.Leader(), 3u);
  EXPECT_FALSE(IsImpaired(1));
  EXPECT_FALSE(IsImpaired(2));
}

// The leader commits the entry when its own write completes, counting the acknowledgement of node
// 2, which has lost the entry by then. Reaching the leader's earlier commit index must therefore
// not end the impairment.
TEST_F(ImpairedGroup, AcknowledgementFromBeforeTheLossStillCounts) {
  cluster_.PauseWriter(1);
  Commit(1, {1, 2});
  const Index last = cluster_.raft(1).tail().last().index;
  ASSERT_LT(cluster_.raft(1).tail().committed(), last);
  ASSERT_EQ(Match(1, 2), last);
  cluster_.Crash(2);
  Damage(2);
  cluster_.hold = [](const Message& m) { return m.type == MessageType::kAppend; };
  cluster_.Restart(2);
  cluster_.TickAll(3);
  EXPECT_TRUE(IsImpaired(2))
      << "node 2 has reached a commit index of this term, which is not enough";
  cluster_.PauseWriter(1, false);
  cluster_.CompleteWrite(1);
  EXPECT_EQ(cluster_.raft(1).tail().committed(), last);
  cluster_.Crash(1);
  cluster_.network().clear();
  cluster_.hold = nullptr;
  cluster_.TickAll(100);
  EXPECT_EQ(cluster_.Leader(), 0u);
}

TEST_F(ImpairedGroup, LeaderOfTheSameTermResendsLostEntries) {
  cluster_.Crash(2);
  Damage(2, 1);
  const Index last = cluster_.raft(1).tail().last().index;
  ASSERT_EQ(Match(1, 2), last);
  cluster_.Restart(2);
  cluster_.TickAll(5);
  EXPECT_EQ(cluster_.raft(1).term(), cluster_.raft(2).term());
  EXPECT_EQ(cluster_.Leader(), 1u);
  EXPECT_EQ(cluster_.Log(2), cluster_.Log(1));
  EXPECT_EQ(Match(1, 2), last);
  EXPECT_FALSE(IsImpaired(2));
  EXPECT_FALSE(cluster_.raft(2).poisoned());
}

// An acknowledgement from before the loss arrives after the rejection, and restores the leader's
// outdated match index. Replication must still recover.
TEST_F(ImpairedGroup, StaleAcknowledgementDoesNotBlockRecovery) {
  const Index last = cluster_.raft(1).tail().last().index;
  Message old{.type = MessageType::kAppendReply,
              .from = PeerId(2),
              .to = PeerId(1),
              .term = cluster_.raft(1).term(),
              .match = last};
  cluster_.Crash(2);
  Damage(2, 2);
  cluster_.hold = [](const Message& m) {
    return m.type == MessageType::kAppend && !m.slice.empty();
  };
  cluster_.Restart(2);
  cluster_.TickAll(3);
  ASSERT_LT(Match(1, 2), last);
  cluster_.network().clear();
  cluster_.Inject(old);
  EXPECT_EQ(Match(1, 2), last);
  cluster_.hold = nullptr;
  cluster_.TickAll(5);
  EXPECT_EQ(cluster_.Log(2), cluster_.Log(1));
  EXPECT_FALSE(IsImpaired(2));
}

TEST_F(ImpairedGroup, GetsASnapshotIfTheLostEntriesAreCompacted) {
  cluster_.Crash(2);
  Damage(2, 2);
  cluster_.Propose(1, "d");
  cluster_.Settle();
  cluster_.Compact(1, cluster_.raft(1).tail().last().index.value());
  cluster_.Restart(2);
  cluster_.TickAll(30);
  EXPECT_EQ(cluster_.machine(2).applied, cluster_.machine(1).applied);
  EXPECT_FALSE(IsImpaired(2));
}

TEST_F(ImpairedGroup, StaysImpairedAcrossRestarts) {
  cluster_.Crash(2);
  Damage(2);
  for (int i = 0; i < 3; ++i) {
    cluster_.Restart(2);
    cluster_.Isolate(2);
    cluster_.TickAll(50);
    EXPECT_EQ(cluster_.raft(2).role(), Role::kFollower);
    EXPECT_TRUE(cluster_.raft(2).hard_state().impaired_until);
    cluster_.Crash(2);
  }
  EXPECT_TRUE(IsImpaired(2));
  cluster_.Heal();
  cluster_.Restart(2);
  cluster_.TickAll(5);
  EXPECT_FALSE(IsImpaired(2));
  EXPECT_FALSE(cluster_.raft(2).hard_state().impaired_until);
}

TEST_F(ImpairedGroup, CountsTowardTheCommitQuorum) {
  cluster_.Crash(3);
  cluster_.Crash(2);
  Damage(2);
  cluster_.Restart(2);
  cluster_.Propose(1, "d");
  cluster_.TickAll(5);
  EXPECT_EQ(cluster_.raft(1).tail().committed(), cluster_.raft(1).tail().last().index);
  EXPECT_FALSE(IsImpaired(2));
}

TEST_F(ImpairedGroup, DamagedLeaderRecoversFromItsSuccessor) {
  cluster_.PauseApply(1);
  cluster_.Propose(1, "d");
  cluster_.Settle();
  cluster_.Crash(1);
  Damage(1);
  cluster_.PauseApply(1, false);
  cluster_.Restart(1);
  cluster_.TickAll(60);
  EXPECT_NE(cluster_.Leader(), 0u);
  EXPECT_FALSE(IsImpaired(1));
  EXPECT_EQ(cluster_.Log(1), cluster_.Log(cluster_.Leader()));
}

}  // namespace
}  // namespace rutile::raft
