// Tests a core with asynchronous writes: completions that are late, repeated, out of order or
// obsolete, the messages that wait for them, and crashes between any two steps.

#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::kTick;
using testing::SmallOptions;
using testing::TestCluster;

bool HoldAll(const Message&) { return true; }

Entry EntryOf(std::uint64_t term, std::uint64_t index) {
  return {.id = {Term(term), Index(index)}, .type = EntryType::kNormal, .payload = Bytes("x")};
}

Message FromLeader(std::size_t from, std::uint64_t term, LogSlice slice, std::uint64_t commit = 0) {
  return {.type = MessageType::kAppend,
          .from = PeerId(from),
          .to = PeerId(2),
          .term = Term(term),
          .slice = std::move(slice),
          .commit = Index(commit)};
}

// Node 2 has three writes in flight, with one entry each. No completion has been reported to it.
class Acknowledgements : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_.hold = HoldAll;
    cluster_.PauseWriter(2);
    for (std::uint64_t index = 1; index <= 3; ++index) {
      const LogId prev = index == 1 ? LogId{} : LogId{Term(1), Index(index - 1)};
      cluster_.Inject(FromLeader(1, 1, {.prev = prev, .entries = {EntryOf(1, index)}}));
    }
    ASSERT_EQ(3u, cluster_.writes_in_flight(2));
  }
  void TearDown() override { EXPECT_EQ("", cluster_.violation()); }
  void CompleteWithoutNotifying(int times) {
    while (times-- > 0) cluster_.CompleteWrite(2, false);
  }
  Index Durable() { return cluster_.raft(2).tail().durable(); }
  // Returns the index in the newest acknowledgement of node 2, or zero if there is none.
  Index Acknowledged() const {
    for (auto m = network().rbegin(); m != network().rend(); ++m) {
      if (m->type == MessageType::kAppendReply && !m->rejected) return m->match;
    }
    return {};
  }
  std::deque<Message>& network() { return cluster_.network(); }
  const std::deque<Message>& network() const {
    return const_cast<TestCluster&>(cluster_).network();
  }

  TestCluster cluster_{TestCluster::Setup()};
};

TEST_F(Acknowledgements, Reordered) {
  CompleteWithoutNotifying(3);
  const std::vector<Mark> marks = cluster_.marks(2);
  EXPECT_EQ(Index(0), Durable());
  cluster_.NotifyDurable(2, marks[1]);
  EXPECT_EQ(Index(2), Durable()) << "a completion implies all earlier ones";
  EXPECT_EQ(Index(2), Acknowledged());
  const std::size_t sent = network().size();
  cluster_.NotifyDurable(2, marks[0]);
  EXPECT_EQ(Index(2), Durable()) << "the durable index does not decrease";
  EXPECT_EQ(sent, network().size());
  cluster_.NotifyDurable(2, marks[2]);
  EXPECT_EQ(Index(3), Durable());
  EXPECT_EQ(Index(3), Acknowledged());
}

TEST_F(Acknowledgements, Duplicated) {
  CompleteWithoutNotifying(1);
  const Mark mark = cluster_.marks(2).front();
  cluster_.NotifyDurable(2, mark);
  EXPECT_EQ(Index(1), Acknowledged());
  const std::size_t sent = network().size();
  for (int i = 0; i < 3; ++i) cluster_.NotifyDurable(2, mark);
  EXPECT_EQ(Index(1), Durable());
  EXPECT_EQ(sent, network().size());
}

TEST_F(Acknowledgements, UnissuedWriteIsIgnored) {
  Mark mark{.term = Term(1), .epoch = Epoch(0), .index = Index(3), .write = WriteNumber(99)};
  cluster_.NotifyDurable(2, mark);
  EXPECT_EQ(Index(0), Durable());
  EXPECT_TRUE(network().empty());
}

// The entries are unchanged and become durable, but the acknowledgement to the previous term's
// leader is dropped.
TEST_F(Acknowledgements, DroppedAfterATermChange) {
  CompleteWithoutNotifying(3);
  cluster_.Elapse(SmallOptions().vote_refusal);
  cluster_.Inject({.type = MessageType::kVote,
                   .from = PeerId(3),
                   .to = PeerId(2),
                   .term = Term(2),
                   .last_log = {Term(1), Index(3)}});
  for (const Mark& mark : cluster_.marks(2)) cluster_.NotifyDurable(2, mark);
  EXPECT_EQ(Index(3), Durable());
  EXPECT_TRUE(network().empty()) << "neither the old acknowledgement nor the new vote is sent";
  cluster_.CompleteWrite(2);
  ASSERT_EQ(1u, network().size());
  EXPECT_EQ(MessageType::kVoteReply, network().front().type);
}

// Another leader replaces entries 2 and 3 while their writes are in flight.
TEST_F(Acknowledgements, IgnoredForTruncatedEntries) {
  CompleteWithoutNotifying(3);
  cluster_.Inject(
      FromLeader(3, 2, {.prev = {Term(1), Index(1)}, .entries = {EntryOf(2, 2), EntryOf(2, 3)}}));
  for (const Mark& mark : cluster_.marks(2)) cluster_.NotifyDurable(2, mark);
  EXPECT_EQ(Index(1), Durable());
  EXPECT_EQ(Index(0), Acknowledged());
  cluster_.CompleteWrite(2);
  EXPECT_EQ(Index(3), Durable());
  EXPECT_EQ(Index(3), Acknowledged());
  EXPECT_EQ(PeerId(3), network().back().to);
}

// The entries are truncated, and a third leader sends the same ones again. They become durable only
// with their new write.
TEST_F(Acknowledgements, IgnoredForTruncatedAndReappendedEntries) {
  CompleteWithoutNotifying(3);
  const Mark first = cluster_.marks(2).back();
  cluster_.Inject(FromLeader(3, 2, {.prev = {Term(1), Index(1)}, .entries = {EntryOf(2, 2)}}));
  cluster_.Inject(
      FromLeader(1, 3, {.prev = {Term(1), Index(1)}, .entries = {EntryOf(1, 2), EntryOf(1, 3)}}));
  ASSERT_EQ("0@0 1 1 1", cluster_.Log(2));
  cluster_.NotifyDurable(2, first);
  EXPECT_EQ(Index(1), Durable());
  cluster_.CompleteWrite(2);
  EXPECT_EQ(Index(1), Durable()) << "the disk has 2@2 now";
  cluster_.CompleteWrite(2);
  EXPECT_EQ(Index(3), Durable());
  EXPECT_EQ(Index(3), Acknowledged());
}

// --- Which messages wait for the disk.

struct RequestCase {
  std::string name;
  Message message;
  MessageType reply_type;
  std::size_t to;
};

Message MessageToNode2(MessageType type, std::size_t from, std::uint64_t term) {
  return {.type = type, .from = PeerId(from), .to = PeerId(2), .term = Term(term)};
}

// Returns requests to send to node 2 while its vote for node 3 in term 5 is not durable yet.
std::vector<RequestCase> RequestsInTerm5() {
  const LogSlice entry{.prev = {}, .entries = {EntryOf(4, 1)}};
  const LogSlice gap{.prev = {Term(3), Index(4)}};
  return {
      {"a second vote", MessageToNode2(MessageType::kVote, 1, 5), MessageType::kVoteReply, 1},
      {"a vote of an old term", MessageToNode2(MessageType::kVote, 1, 4), MessageType::kVoteReply,
       1},
      {"a pre-vote", MessageToNode2(MessageType::kPreVote, 1, 6), MessageType::kPreVoteReply, 1},
      {"a pre-vote that is rejected", MessageToNode2(MessageType::kPreVote, 1, 5),
       MessageType::kPreVoteReply, 1},
      {"entries", FromLeader(3, 5, entry), MessageType::kAppendReply, 3},
      {"nothing new", FromLeader(3, 5, {}), MessageType::kAppendReply, 3},
      {"entries after a gap", FromLeader(3, 5, gap), MessageType::kAppendReply, 3},
      {"entries of an old term", FromLeader(1, 4, entry), MessageType::kAppendReply, 1},
      {"a heartbeat", MessageToNode2(MessageType::kHeartbeat, 3, 5), MessageType::kHeartbeatReply,
       3},
      {"an old heartbeat", MessageToNode2(MessageType::kHeartbeat, 1, 4),
       MessageType::kHeartbeatReply, 1},
      {"an old read", MessageToNode2(MessageType::kReadIndex, 1, 4), MessageType::kReadIndexReply,
       1},
  };
}

TEST(RaftStorage, EveryReplyWaitsUntilItsStateIsDurable) {
  for (const RequestCase& request : RequestsInTerm5()) {
    TestCluster cluster({});
    cluster.hold = HoldAll;
    cluster.PauseWriter(2);
    cluster.Inject(MessageToNode2(MessageType::kVote, 3, 5));
    cluster.Inject(request.message);
    EXPECT_TRUE(cluster.network().empty()) << request.name;
    while (cluster.writes_in_flight(2) > 0) cluster.CompleteWrite(2);
    EXPECT_TRUE(cluster.InNetwork(MessageType::kVoteReply, 2, 3)) << request.name;
    EXPECT_TRUE(cluster.InNetwork(request.reply_type, 2, request.to)) << request.name;
    EXPECT_EQ("", cluster.violation()) << request.name;
  }
}

// TimeoutNow starts an election immediately, but votes are requested only once the candidate's own
// vote is durable.
TEST(RaftStorage, EveryRequestForAVoteWaitsForTheOwnVote) {
  TestCluster cluster({});
  cluster.hold = HoldAll;
  cluster.Inject(MessageToNode2(MessageType::kHeartbeat, 3, 5));
  cluster.CompleteWrite(2);
  cluster.network().clear();
  cluster.Inject(MessageToNode2(MessageType::kTimeoutNow, 3, 5));
  EXPECT_EQ(Role::kCandidate, cluster.raft(2).role());
  EXPECT_TRUE(cluster.network().empty());
  cluster.CompleteWrite(2);
  EXPECT_TRUE(cluster.InNetwork(MessageType::kVote, 2, 1));
  EXPECT_TRUE(cluster.InNetwork(MessageType::kVote, 2, 3));
  EXPECT_EQ("", cluster.violation());
}

// A slow disk must not delay messages that depend on no pending write. These are pre-vote requests,
// read index requests, and all messages of a leader, whose term has been durable since its
// election.
TEST(RaftStorage, MessagesWithoutDurableStateDoNotWait) {
  TestCluster cluster({.voters = 3});
  cluster.Elect(1);
  cluster.TickAll(4);
  cluster.hold = HoldAll;
  for (std::size_t id = 1; id <= 3; ++id) cluster.PauseWriter(id);
  ASSERT_TRUE(cluster.Propose(1, "x"));
  EXPECT_TRUE(cluster.InNetwork(MessageType::kAppend, 1, 2));
  for (int i = 0; i < SmallOptions().heartbeat_ticks; ++i) cluster.Tick(1);
  EXPECT_TRUE(cluster.InNetwork(MessageType::kHeartbeat, 1, 2));
  cluster.ReadIndex(2);
  EXPECT_TRUE(cluster.InNetwork(MessageType::kReadIndex, 2, 1));
  cluster.Inject({.type = MessageType::kReadIndex,
                  .from = PeerId(2),
                  .to = PeerId(1),
                  .term = Term(1),
                  .read = ReadId(7)});
  EXPECT_TRUE(cluster.InNetwork(MessageType::kReadIndexReply, 1, 2)) << "under the lease";
  cluster.Elapse(Seconds(2));
  for (int i = 0; i < 2 * SmallOptions().election_ticks; ++i) cluster.Tick(3);
  EXPECT_TRUE(cluster.InNetwork(MessageType::kPreVote, 3, 1));
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftStorage, LeaderCountsItselfWhenItsDiskHasTheEntry) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.PauseWriter(1);
  cluster.Isolate(3);
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.Settle();
  ASSERT_EQ(Index(2), cluster.raft(2).tail().durable());
  EXPECT_EQ(Index(1), cluster.raft(1).tail().committed()) << "2 alone has it";
  cluster.CompleteWrite(1, false);
  EXPECT_EQ(Index(1), cluster.raft(1).tail().committed()) << "the completion has not been reported";
  cluster.NotifyDurable(1, cluster.marks(1).front());
  EXPECT_EQ(Index(2), cluster.raft(1).tail().committed());
  EXPECT_EQ("", cluster.violation());
}

// --- Crashes.

// A leader applies entries that its own disk lacks, and crashes. After the restart its log
// continues after the applied entry, and it sends nothing until that reset is durable.
TEST(RaftStorage, RestartWithAppliedAboveTheDurableLog) {
  for (const std::size_t surviving : {0u, 1u}) {
    TestCluster cluster({});
    cluster.Elect(1);
    cluster.PauseWriter(1);
    for (const char* payload : {"a", "b", "c"}) {
      ASSERT_TRUE(cluster.Propose(1, payload));
      cluster.Settle();
    }
    ASSERT_EQ(Index(4), cluster.machine(1).applied.index);
    ASSERT_EQ(Index(1), cluster.raft(1).tail().durable());
    cluster.Crash(1, surviving);
    cluster.Restart(1);
    EXPECT_EQ("4@1", cluster.Log(1));
    EXPECT_EQ(Index(4), cluster.raft(1).tail().committed());

    cluster.hold = [](const Message& m) { return m.from == PeerId(1); };
    cluster.Elect(2);
    ASSERT_TRUE(cluster.raft(2).is_leader());
    cluster.TickAll(2);
    for (const Message& message : cluster.network()) ADD_FAILURE() << ToString(message);
    cluster.PauseWriter(1, false);
    cluster.Settle();
    EXPECT_TRUE(cluster.InNetwork(MessageType::kAppendReply, 1, 2));
    cluster.hold = nullptr;
    cluster.TickAll(4);
    EXPECT_EQ(cluster.machine(2).applied, cluster.machine(1).applied);
    EXPECT_EQ(cluster.machine(2).hash, cluster.machine(1).hash);
    cluster.Crash(1);
    cluster.Restart(1);
    EXPECT_EQ("4@1 2", cluster.Log(1)) << "the reset is on disk too";
    EXPECT_EQ("", cluster.violation());
  }
}

// A fixed scenario with two leaders and a log conflict, into which a crash can be injected at any
// step. Each step delivers one message, completes one write, reports one completion or applies one
// entry.
class CrashScenario {
 public:
  struct Crash {
    std::size_t node = 0;  // The node to crash, or zero for none.
    int after = 0;         // The number of steps before the crash.
    std::size_t surviving_writes = 0;
    bool keep_machine = true;
    int again = 0;  // The number of steps until a second crash, or zero for none.
  };

  explicit CrashScenario(const Crash& crash) : crash_(crash) {
    for (std::size_t id = 1; id <= 3; ++id) {
      cluster_.PauseWriter(id);
      cluster_.PauseApply(id);
    }
    cluster_.hold = HoldAll;
  }

  // Runs the scenario. Returns the first failure, or an empty string if there is none.
  std::string Run() {
    IfAlive(1, [this] { cluster_.Campaign(1); });
    RunUntilIdle();
    Propose(1, "a");
    Steps(7);
    Propose(1, "b");
    RunUntilIdle();
    cluster_.Isolate(1);
    Propose(1, "lost");
    Steps(3);
    Propose(1, "lost too");
    cluster_.Elapse(Seconds(2));
    IfAlive(2, [this] { cluster_.Campaign(2); });
    RunUntilIdle();
    Propose(2, "c");
    cluster_.Heal();
    Steps(9);
    Propose(2, "d");
    RunUntilIdle();
    return HealAndVerify();
  }
  int steps() const { return steps_; }

 private:
  void IfAlive(std::size_t node, const std::function<void()>& act) {
    if (cluster_.alive(node)) act();
  }
  void Propose(std::size_t node, const std::string& payload) {
    IfAlive(node, [&] { cluster_.Propose(node, payload); });
  }

  bool Deliver() {
    if (cluster_.network().empty()) return false;
    cluster_.Deliver(0);
    return true;
  }
  // Runs one task of the node: stage 0 completes a write, 1 reports a completion, and 2 applies an
  // entry. Returns false if there is no such task.
  bool AdvanceNode(std::size_t id, int stage) {
    if (!cluster_.alive(id)) return false;
    if (stage == 2) return cluster_.ApplyOne(id);
    if (stage == 0) {
      if (cluster_.writes_in_flight(id) == 0) return false;
      cluster_.CompleteWrite(id, false);
      return true;
    }
    std::vector<Mark>& marks = cluster_.marks(id);
    if (marks.empty()) return false;
    const Mark mark = marks.front();
    marks.erase(marks.begin());
    cluster_.NotifyDurable(id, mark);
    return true;
  }
  // Runs one step of the next actor that has work, in round-robin order. The actors are the network
  // and the three stages of each node. Returns false if all are idle.
  bool Step() {
    if (crash_.node != 0 && steps_ == crash_.after) {
      cluster_.Crash(crash_.node, crash_.surviving_writes, crash_.keep_machine);
      cluster_.Restart(crash_.node);
      if (crash_.again == 0) crash_.node = 0;
      crash_.after += std::exchange(crash_.again, 0);
    }
    constexpr int kActors = 10;
    for (int tried = 0; tried < kActors; ++tried) {
      actor_ = (actor_ + 1) % kActors;
      const bool moved = actor_ == 0 ? Deliver()
                                     : AdvanceNode(static_cast<std::size_t>((actor_ - 1) / 3) + 1,
                                                   (actor_ - 1) % 3);
      if (!moved) continue;
      ++steps_;
      return true;
    }
    return false;
  }
  void Steps(int times) {
    while (times-- > 0 && Step()) continue;
  }
  void RunUntilIdle() { Steps(10'000); }

  std::string HealAndVerify() {
    cluster_.hold = nullptr;
    for (std::size_t id = 1; id <= 3; ++id) {
      cluster_.PauseWriter(id, false);
      cluster_.PauseApply(id, false);
    }
    cluster_.TickAll(60);
    if (!cluster_.violation().empty()) return cluster_.violation();
    if (cluster_.Leader() == 0) return "there is no leader";
    for (std::size_t id : {2u, 3u}) {
      if (cluster_.machine(id).applied != cluster_.machine(1).applied)
        return "the applied positions differ";
    }
    return {};
  }

  Crash crash_;
  TestCluster cluster_{TestCluster::Setup()};
  int actor_ = 0;
  int steps_ = 0;
};

TEST(RaftStorage, CrashBetweenAnyTwoSteps) {
  CrashScenario undisturbed({});
  ASSERT_EQ("", undisturbed.Run());
  ASSERT_GT(undisturbed.steps(), 80);
  for (int after = 0; after < undisturbed.steps(); ++after) {
    for (std::size_t node = 1; node <= 3; ++node) {
      for (const std::size_t surviving : {0u, 1u, 9u}) {
        for (const bool keep_machine : {true, false}) {
          const int again = after % 6;  // Unless zero, the node crashes again while it recovers.
          CrashScenario scenario({node, after, surviving, keep_machine, again});
          ASSERT_EQ("", scenario.Run()) << "node " << node << " after " << after << " steps, with "
                                        << surviving << " writes, machine kept: " << keep_machine;
        }
      }
    }
  }
}

}  // namespace
}  // namespace rutile::raft
