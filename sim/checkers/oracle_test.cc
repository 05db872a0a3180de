#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/random.h"
#include "raft/testing/test_cluster.h"
#include "sim/checkers/oracle_group.h"

namespace rutile::sim {
namespace {

using raft::CoreChange;
using raft::CoreView;
using raft::Effects;
using raft::Message;
using raft::MessageType;
using raft::Role;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Drives three replicas by hand. Their logs are real LogTails, and the test sets all other state.
class OracleTest : public ::testing::Test {
 protected:
  struct Node {
    raft::LogTail tail{LogId{}};
    raft::HardState state = {};
    raft::HardState written = {};
    Role role = Role::kFollower;
    std::vector<raft::Mark> marks = {};
  };

  OracleTest() {
    for (std::uint64_t id : {1u, 2u, 3u}) Start(id);
  }

  Node& At(std::uint64_t id) { return nodes_[id]; }

  CoreView View(std::uint64_t id) {
    const Node& node = At(id);
    return {.id = PeerId(id),
            .term = node.state.term,
            .vote = node.state.vote,
            .role = node.role,
            .base = node.tail.base(),
            .last = node.tail.last(),
            .applied = node.tail.applied(),
            .applying = node.tail.applying(),
            .committed = node.tail.committed(),
            .durable = node.tail.durable(),
            .submitted = node.tail.submitted(),
            .first_resident = node.tail.first_resident(),
            .resident_bytes = node.tail.resident_bytes(),
            .configuration = &configuration_,
            .base_configuration = &configuration_,
            .tail = &node.tail};
  }

  void Start(std::uint64_t id) { oracle_.OnStart(View(id), At(id).state); }

  // Returns `effects` plus the log write that the core would request now.
  Effects TakeEffects(std::uint64_t id, Effects effects = {}) {
    Node& node = At(id);
    node.state.commit = node.tail.committed();
    if (node.tail.HasWrite() || node.state != node.written) {
      effects.write =
          raft::LogWrite{.hard_state = node.state, .log = node.tail.TakeWrite(node.state.term)};
      node.written = node.state;
      node.marks.push_back(effects.write->log.mark);
    }
    return effects;
  }
  void Finish(std::uint64_t id, Effects effects = {}) {
    effects = TakeEffects(id, std::move(effects));
    oracle_.OnFinish(View(id), effects);
  }
  // Makes all writes of `id` durable. Its log tail learns of that only if `notify_core` is set.
  void Persist(std::uint64_t id, bool notify_core = true) {
    Node& node = At(id);
    for (const raft::Mark& mark : node.marks) {
      oracle_.OnInput(View(id), {.kind = raft::CoreInput::Kind::kDurable, .mark = &mark});
      if (notify_core) node.tail.OnDurable(mark);
    }
    node.marks.clear();
  }
  void SetTerm(std::uint64_t id, std::uint64_t term, std::uint64_t vote, Role role) {
    Node& node = At(id);
    node.state.term = Term(term);
    node.state.vote = PeerId(vote);
    node.role = role;
  }
  void Change(std::uint64_t id, CoreChange change) { oracle_.OnChange(View(id), change); }

  Message Make(MessageType type, std::uint64_t from, std::uint64_t to) {
    Message message;
    message.type = type;
    message.from = PeerId(from);
    message.to = PeerId(to);
    message.term = At(from).state.term;
    return message;
  }
  void Send(const Message& message) {
    Finish(message.from.value(), Effects{.messages = {message}});
  }
  void Acknowledge(std::uint64_t id, std::uint64_t leader, std::uint64_t match) {
    Message reply = Make(MessageType::kAppendReply, id, leader);
    reply.match = Index(match);
    Send(reply);
  }
  void Grant(std::uint64_t voter, std::uint64_t candidate, std::uint64_t term) {
    SetTerm(voter, term, candidate, Role::kFollower);
    Change(voter, CoreChange::kFollower);
    Finish(voter);
    Persist(voter);
    Message reply = Make(MessageType::kVoteReply, voter, candidate);
    reply.granted = true;
    Send(reply);
  }
  void Elect(std::uint64_t id, std::uint64_t term, std::uint64_t voter) {
    SetTerm(id, term, id, Role::kCandidate);
    Change(id, CoreChange::kCandidate);
    Finish(id);
    Persist(id);
    Change(id, CoreChange::kOwnVote);
    Grant(voter, id, term);
    BecomeLeader(id);
  }
  void BecomeLeader(std::uint64_t id) {
    At(id).role = Role::kLeader;
    Change(id, CoreChange::kLeader);
    At(id).tail.AppendOwn(At(id).state.term, EntryType::kEmpty, Bytes());
    Finish(id);
  }
  void Propose(std::uint64_t id, const std::string& payload) {
    At(id).tail.AppendOwn(At(id).state.term, EntryType::kNormal, Bytes(payload));
    Finish(id);
  }
  void Append(std::uint64_t id, LogSlice slice) {
    ASSERT_TRUE(At(id).tail.Append(std::move(slice)));
    Finish(id);
  }
  // Restarts replica 2 with an empty log, impaired until `until`.
  void LoseLog(LogId until) {
    Node& node = At(2);
    node.tail = raft::LogTail(LogId{});
    node.role = Role::kFollower;
    node.state.commit = Index();
    node.state.impaired_until = until;
    node.written = node.state;
    Start(2);
  }
  // Copies the log of `from` to `to` and makes it durable there.
  void Replicate(std::uint64_t from, std::uint64_t to) {
    const raft::LogTail& tail = At(from).tail;
    Append(to, *tail.Read(tail.base().index, tail.last().index, SIZE_MAX));
    Persist(to);
    Finish(to);
  }
  void Commit(std::uint64_t id, std::uint64_t index) {
    At(id).tail.CommitTo(Index(index));
    Finish(id);
  }
  LogSlice DispatchToApply(std::uint64_t id) {
    Node& node = At(id);
    return node.tail.DispatchToApply(
        {.is_leader = node.role == Role::kLeader, .term = node.state.term, .max_bytes = SIZE_MAX});
  }
  // Makes replica 1 the leader of term 1, with 1@1 and 2@1 committed and durable everywhere.
  void CommitTwoEntries() {
    Elect(1, 1, 2);
    SetTerm(3, 1, 0, Role::kFollower);
    Finish(3);
    Propose(1, "x");
    Persist(1);
    for (std::uint64_t id : {2u, 3u}) {
      Replicate(1, id);
      Acknowledge(id, 1, 2);
    }
    Commit(1, 2);
  }
  // Expects the first reported problem to have this code and to contain `what`.
  void ExpectFirst(const std::string& code, const std::string& what) {
    ASSERT_FALSE(problems_.empty()) << code;
    EXPECT_THAT(problems_.front(), HasSubstr(code + ": g peer ")) << problems_.front();
    EXPECT_THAT(problems_.front(), HasSubstr(what));
  }

  std::vector<std::string> problems_;
  const raft::Configuration configuration_ = {.voters = {PeerId(1), PeerId(2), PeerId(3)}};
  std::map<std::uint64_t, Node> nodes_;
  GroupOracle oracle_{"g", [this](const std::string& problem) { problems_.push_back(problem); }};
};

TEST_F(OracleTest, ReportsNothingForACorrectRun) {
  CommitTwoEntries();
  Finish(1, Effects{.committed = DispatchToApply(1)});
  At(1).tail.OnApplied(Index(2));
  Finish(1);
  Elect(2, 2, 3);
  // Create a conflict: replica 1 has an extra entry that no other replica has seen.
  Propose(1, "lost");
  SetTerm(1, 2, 0, Role::kFollower);
  Change(1, CoreChange::kFollower);
  Replicate(2, 1);
  Acknowledge(1, 2, 3);
  Persist(2);
  Finish(2);
  Commit(2, 3);
  At(1).tail.CompactTo(Index(1));
  oracle_.OnLetGo(View(1));
  EXPECT_THAT(problems_, IsEmpty());
  EXPECT_EQ(oracle_.highest_commit(), Index(3));
  EXPECT_GT(oracle_.compared(), 100u);
}

TEST_F(OracleTest, TwoLeadersInATerm) {
  CommitTwoEntries();
  SetTerm(2, 1, 2, Role::kLeader);
  Change(2, CoreChange::kLeader);
  ExpectFirst("ES", "leads term 1, as does peer 1");
}

TEST_F(OracleTest, SameIdOtherContent) {
  CommitTwoEntries();
  At(1).tail.AppendOwn(Term(1), EntryType::kNormal, Bytes(std::string("a")));
  Finish(1);
  Append(2, {.prev = {Term(1), Index(2)},
             .entries = {{.id = {Term(1), Index(3)},
                          .type = EntryType::kNormal,
                          .payload = Bytes(std::string("b"))}}});
  ExpectFirst("LM", "3@1 has different content");
}

TEST_F(OracleTest, SameIdAfterAnotherEntry) {
  CommitTwoEntries();
  Elect(2, 2, 3);
  Propose(2, "y");  // 4@2 after 3@2.
  SetTerm(1, 2, 0, Role::kFollower);
  Propose(1, "z");  // A bug gives index 3 term 2 here too, with different content.
  ExpectFirst("LM", "3@2");
}

TEST_F(OracleTest, ALeaderLacksACommittedEntry) {
  CommitTwoEntries();
  // Replica 3 receives none of the further entries that replica 1 commits.
  Propose(1, "w");
  Persist(1);
  Append(2, *At(1).tail.Read(Index(2), Index(3), SIZE_MAX));
  Persist(2);
  Commit(1, 3);
  Elect(3, 2, 2);
  ExpectFirst("LC", "leads term 2 and lacks 3@1");
}

TEST_F(OracleTest, ACommitThatALaterLeaderLacks) {
  CommitTwoEntries();
  Propose(1, "w");
  Persist(1);
  Elect(3, 2, 2);
  Append(2, *At(1).tail.Read(Index(2), Index(3), SIZE_MAX));  // Replica 2 is in term 2 by now.
  Persist(2);
  Commit(1, 3);
  ExpectFirst("LC", "which the leader of term 2 lacks");
}

TEST_F(OracleTest, CommitsDiffer) {
  CommitTwoEntries();
  Elect(2, 2, 3);
  Persist(2);
  Replicate(2, 3);
  Commit(2, 3);
  Propose(1, "other");
  At(1).tail.CommitTo(Index(3));
  Finish(1);
  ExpectFirst("SM", "commits 3@1, but the committed entry is 3@2");
}

TEST_F(OracleTest, DispatchedTwice) {
  CommitTwoEntries();
  const LogSlice slice = DispatchToApply(1);
  Finish(1, Effects{.committed = slice});
  Finish(1, Effects{.committed = slice});
  ExpectFirst("SM", "dispatched entries to apply after 0@0, but the last dispatched index was 2");
}

TEST_F(OracleTest, DispatchedADifferentEntry) {
  CommitTwoEntries();
  LogSlice slice = DispatchToApply(1);
  slice.entries[1].payload = Bytes(std::string("forged"));
  Finish(1, Effects{.committed = slice});
  ExpectFirst("L1", "dispatched entries contain 2@1");
}

TEST_F(OracleTest, DispatchedBeforeCommitted) {
  CommitTwoEntries();
  Propose(1, "w");
  LogSlice slice = DispatchToApply(1);
  slice.entries.push_back(At(1).tail.Read(Index(2), Index(3), SIZE_MAX)->entries[0]);
  Finish(1, Effects{.committed = slice});
  ExpectFirst("SM", "dispatched an uncommitted entry to apply: 3@1");
}

TEST_F(OracleTest, CommittedWithoutQuorum) {
  CommitTwoEntries();
  Propose(1, "w");
  Persist(1);
  Commit(1, 3);
  ExpectFirst("CD", "commits 3@1, durable on 1 of 3");
}

TEST_F(OracleTest, CommittedAnOlderTermByCounting) {
  CommitTwoEntries();
  Propose(1, "w");
  Persist(1);
  Elect(1, 2, 2);
  Replicate(1, 2);
  Persist(1);
  Commit(1, 3);
  ExpectFirst("CD", "3@1 of an older term by counting");
}

TEST_F(OracleTest, SentWhatIsNotInTheLog) {
  CommitTwoEntries();
  Message append = Make(MessageType::kAppend, 1, 2);
  append.slice = *At(1).tail.Read(Index(1), Index(2), SIZE_MAX);
  append.slice.entries[0].payload = Bytes(std::string("stale"));
  Send(append);
  ExpectFirst("L1", "sent entries contain 2@1");
}

TEST_F(OracleTest, ACommittedEntryIsTruncated) {
  CommitTwoEntries();
  Elect(2, 2, 3);
  Effects effects;
  effects.write = raft::LogWrite{.log = {.cut = true, .slice = {.prev = {Term(1), Index(1)}}}};
  oracle_.OnFinish(View(1), effects);
  ExpectFirst("L2", "the log is truncated at 2, but the local commit index is 2");
}

TEST_F(OracleTest, AnEntryCommittedElsewhereIsTruncated) {
  CommitTwoEntries();
  Effects effects;
  effects.write = raft::LogWrite{.log = {.cut = true, .slice = {.prev = {Term(1), Index(1)}}}};
  oracle_.OnFinish(View(3), effects);  // Replica 3 does not know yet that 2@1 is committed.
  ExpectFirst("L2", "the log is truncated at 2@1, which is committed");
}

TEST_F(OracleTest, CursorsOutOfOrder) {
  CommitTwoEntries();
  CoreView view = View(1);
  view.submitted = Index(1);
  oracle_.OnFinish(view, Effects());
  ExpectFirst("L3", "durable 2 submitted 1");
}

TEST_F(OracleTest, CommittedGoesBack) {
  CommitTwoEntries();
  CoreView view = View(1);
  view.committed = Index(1);
  oracle_.OnFinish(view, Effects());
  ExpectFirst("L3", "and a cursor has moved back");
}

TEST_F(OracleTest, AcknowledgedBeforeDurable) {
  CommitTwoEntries();
  Propose(1, "w");
  Append(2, *At(1).tail.Read(Index(2), Index(3), SIZE_MAX));
  Acknowledge(2, 1, 3);
  ExpectFirst("L4", "its log is durable only up to 2");
}

// The acknowledged entry was truncated and appended again, and only the old copy is durable.
TEST_F(OracleTest, AcknowledgedAnEntryThatWasTruncatedSince) {
  CommitTwoEntries();
  Propose(1, "w");
  const LogSlice slice = *At(1).tail.Read(Index(2), Index(3), SIZE_MAX);
  Append(2, slice);
  Effects cut;
  cut.write = raft::LogWrite{.log = {.mark = {.write = raft::WriteNumber(90)},
                                     .cut = true,
                                     .slice = {.prev = {Term(1), Index(2)}}}};
  CoreView shorter = View(2);
  shorter.last = {Term(1), Index(2)};
  shorter.submitted = Index(2);
  oracle_.OnFinish(shorter, cut);
  // The real tail was not truncated, so it still reports terms that the oracle rejects.
  problems_.clear();
  Persist(2);
  Effects again;
  again.write = raft::LogWrite{.log = {.mark = {.write = raft::WriteNumber(91)}, .slice = slice}};
  Message reply = Make(MessageType::kAppendReply, 2, 1);
  reply.match = Index(3);
  again.messages.push_back(reply);
  oracle_.OnFinish(View(2), again);
  ExpectFirst("L4", "its log is durable only up to 2");
}

TEST_F(OracleTest, HeartbeatsAnsweredBeforeTheTermIsDurable) {
  CommitTwoEntries();
  SetTerm(2, 5, 0, Role::kFollower);
  Send(Make(MessageType::kHeartbeatReply, 2, 1));
  ExpectFirst("L4", "its term is not durable");
}

TEST_F(OracleTest, AFollowerDispatchesBeforeDurable) {
  CommitTwoEntries();
  Propose(1, "w");
  Persist(1);
  Replicate(1, 3);
  Commit(1, 3);
  At(2).role = Role::kLeader;  // Makes the tail dispatch as it would for a leader.
  Append(2, *At(1).tail.Read(Index(2), Index(3), SIZE_MAX));
  At(2).tail.CommitTo(Index(3));
  const LogSlice slice = DispatchToApply(2);
  At(2).role = Role::kFollower;
  Finish(2, Effects{.committed = slice});
  ExpectFirst("L5", "before it is durable locally: 3@1");
}

TEST_F(OracleTest, StoredCommitGoesBack) {
  CommitTwoEntries();
  Effects effects = TakeEffects(1);
  raft::HardState back = At(1).written;
  back.commit = Index(1);
  effects.write =
      raft::LogWrite{.hard_state = back, .log = {.slice = {.prev = {Term(1), Index(2)}}}};
  oracle_.OnFinish(View(1), effects);
  ExpectFirst("L6", "the stored commit index goes back");
}

TEST_F(OracleTest, TermsAreGuessed) {
  CommitTwoEntries();
  // The oracle reads a tail that differs from what was written: its entry 2 has term 3.
  raft::LogTail other(LogId{});
  other.AppendOwn(Term(1), EntryType::kEmpty, Bytes());
  other.AppendOwn(Term(3), EntryType::kNormal, Bytes(std::string("x")));
  CoreView view = View(1);
  view.tail = &other;
  oracle_.OnFinish(view, Effects());
  ExpectFirst("L7", "the term at 2 is read as 3 and is 1");
}

TEST_F(OracleTest, DurableBeyondTheDisk) {
  CommitTwoEntries();
  Propose(1, "w");
  CoreView view = View(1);
  view.durable = Index(3);
  oracle_.OnFinish(view, Effects());
  ExpectFirst("L8", "considers 3 durable");
}

TEST_F(OracleTest, TheLogIsCompactedBeyondTheAppliedIndex) {
  CommitTwoEntries();
  CoreView view = View(1);
  view.base = {Term(1), Index(2)};
  oracle_.OnLetGo(view);
  ExpectFirst("L9", "compacted up to 2@1, applied 0");
}

TEST_F(OracleTest, TheStateMachineIsBehindTheLogAfterARestart) {
  CommitTwoEntries();
  Finish(1, Effects{.committed = DispatchToApply(1)});
  At(1).tail.OnApplied(Index(2));
  Finish(1);
  const raft::LogTail before = At(1).tail;
  At(1).tail.CompactTo(Index(2));
  oracle_.OnLetGo(View(1));
  CoreView view = View(1);
  view.applied = view.applying = Index(1);
  oracle_.OnStart(view, At(1).written);
  ExpectFirst("L9", "compacted up to 2, the state machine is at 1");
}

TEST_F(OracleTest, EvictedBeforeDurable) {
  CommitTwoEntries();
  Propose(1, "w");
  CoreView view = View(1);
  view.first_resident = Index(4);
  view.resident_bytes = 0;
  oracle_.OnFinish(view, Effects());
  ExpectFirst("L10", "entries are evicted up to 3, durable is 2");
}

TEST_F(OracleTest, TheMemoryAccountingIsWrong) {
  CommitTwoEntries();
  CoreView view = View(1);
  view.resident_bytes += 1;
  oracle_.OnFinish(view, Effects());
  ExpectFirst("L10", "resident bytes, but has");
}

TEST_F(OracleTest, MatchBeyondTheFollowersDisk) {
  CommitTwoEntries();
  Propose(1, "w");
  oracle_.OnProgress(View(1), PeerId(2), Index(3), Index(4));
  ExpectFirst("P1", "counts on 3@1 of peer 2, whose disk ends at 2@1");
}

TEST_F(OracleTest, NextIsNotBeyondMatch) {
  CommitTwoEntries();
  oracle_.OnProgress(View(1), PeerId(2), Index(2), Index(2));
  ExpectFirst("P2", "has match 2 and next 2");
}

TEST_F(OracleTest, ARestartThatHasLostEntries) {
  CommitTwoEntries();
  At(2).tail = raft::LogTail(LogId{});
  At(2).role = Role::kFollower;
  Start(2);
  ExpectFirst("R1", "written: log 0@0 to 2@1");
}

TEST_F(OracleTest, ARestartThatKnowsWhatIsLost) {
  CommitTwoEntries();
  LoseLog(At(2).tail.last());
  EXPECT_THAT(problems_, IsEmpty());
}

TEST_F(OracleTest, ARestartThatUnderestimatesItsLoss) {
  CommitTwoEntries();
  LoseLog({Term(1), Index(1)});
  ExpectFirst("R1", "impaired until 1@1; written: log 0@0 to 2@1");
}

TEST_F(OracleTest, AnImpairedReplicaVotesForALogWithItsLostEntries) {
  CommitTwoEntries();
  LoseLog(At(2).tail.last());
  Elect(1, 5, 2);
  EXPECT_THAT(problems_, IsEmpty());
}

TEST_F(OracleTest, AnImpairedReplicaVotesForALogWithoutItsLostEntries) {
  CommitTwoEntries();
  Propose(1, "y");
  Replicate(1, 2);
  LoseLog(At(2).tail.last());
  Elect(3, 5, 2);
  ExpectFirst("V2", "votes for a log without the entries that it has lost");
}

TEST_F(OracleTest, ImpairmentEndsBeforeTheLogHasCaughtUp) {
  CommitTwoEntries();
  LoseLog(At(2).tail.last());
  At(2).state.impaired_until.reset();
  Finish(2);
  ExpectFirst("V2", "its log is durable only up to 0@0 and had reached 2@1");
}

TEST_F(OracleTest, ARestartThatHasLostTheVote) {
  CommitTwoEntries();
  raft::HardState forgotten = At(2).state;
  forgotten.vote = PeerId();
  oracle_.OnStart(View(2), forgotten);
  ExpectFirst("R1", "recovered after a restart");
}

// A region created by a split starts after an entry that no replica wrote. If a crash undoes the
// split, the replica is empty. That is correct unless it has made a durable promise.
TEST_F(OracleTest, AChildRegionMayVanishWithItsSplitUnlessItWasWritten) {
  for (const bool is_written : {false, true}) {
    const std::uint64_t id = is_written ? 5 : 4;
    At(id).tail = raft::LogTail(LogId{Term(1), Index(1)});
    Start(id);
    SetTerm(id, 2, 1, Role::kFollower);
    Finish(id);
    if (is_written) Persist(id);
    At(id) = Node();
    EXPECT_TRUE(problems_.empty());
    Start(id);
  }
  ExpectFirst("R1", "recovered after a restart");
}

// Any prefix of the unacknowledged writes may survive a restart.
TEST_F(OracleTest, ARestartFindsSomeOfTheWritesInFlight) {
  CommitTwoEntries();
  const raft::HardState state = At(1).written;
  Propose(1, "kept");
  const raft::LogTail kept = At(1).tail;
  Propose(1, "lost");
  const LogId lost = At(1).tail.last();
  CoreView view = View(1);
  view.role = Role::kFollower;
  view.last = kept.last();
  view.durable = view.submitted = kept.last().index;
  view.resident_bytes = kept.resident_bytes();
  view.tail = &kept;
  oracle_.OnStart(view, state);
  EXPECT_THAT(problems_, IsEmpty());
  EXPECT_EQ(lost.index, Index(4));
}

TEST_F(OracleTest, SnapshotOfWhatIsNotCommitted) {
  CommitTwoEntries();
  At(3).tail.Reset({Term(1), Index(9)});
  Effects effects{.install = raft::SnapshotMeta{{Term(1), Index(9)}, configuration_}};
  Finish(3, std::move(effects));
  ExpectFirst("S1", "a snapshot of 9@1, which is not committed");
}

TEST_F(OracleTest, SnapshotBelowWhatIsCommittedHere) {
  CommitTwoEntries();
  Effects effects{.install = raft::SnapshotMeta{{Term(1), Index(1)}, configuration_}};
  Finish(1, std::move(effects));
  ExpectFirst("S1", "below the local commit index");
}

TEST_F(OracleTest, AConfigurationThatIsNotInTheLog) {
  CommitTwoEntries();
  const raft::Configuration smaller{.voters = {PeerId(1)}};
  CoreView view = View(1);
  view.configuration = &smaller;
  oracle_.OnFinish(view, Effects());
  ExpectFirst("M1", "uses configuration");
}

TEST_F(OracleTest, TwoVotesInATerm) {
  CommitTwoEntries();
  Grant(3, 2, 2);
  At(3).state.vote = PeerId(1);
  Finish(3);
  ExpectFirst("V1", "the stored vote changes within a term");
}

TEST_F(OracleTest, AVoteThatIsNotDurable) {
  CommitTwoEntries();
  SetTerm(3, 2, 2, Role::kFollower);
  Message reply = Make(MessageType::kVoteReply, 3, 2);
  reply.granted = true;
  Send(reply);
  ExpectFirst("V1", "the vote is not durable");
}

TEST_F(OracleTest, TheTermGoesBack) {
  CommitTwoEntries();
  SetTerm(3, 2, 0, Role::kFollower);
  Change(3, CoreChange::kFollower);
  SetTerm(3, 1, 0, Role::kFollower);
  Change(3, CoreChange::kFollower);
  ExpectFirst("V1", "its term goes back from 2 to 1");
}

// Runs real cores under random network faults, disk delays and power failures. The oracle must
// report nothing.
TEST(OracleOnCores, ReportsNothingOnRandomRuns) {
  std::uint64_t compared = 0, committed = 0, changes = 0;
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    SeededRandom random(seed);
    std::vector<std::string> problems;
    GroupOracle oracle("g", [&](const std::string& problem) { problems.push_back(problem); });
    raft::testing::TestCluster::Setup setup{.options = raft::testing::SmallOptions(),
                                            .seed = seed,
                                            .initial_base = {Term(1), Index(1)}};
    setup.options.observer = &oracle;
    setup.options.apply_before_durable = !random.OneIn(3);
    setup.options.max_append_bytes = 1 + random.Below(200);
    raft::testing::TestCluster cluster(setup);
    for (int step = 0; step < 8000 && problems.empty(); ++step) {
      const std::size_t id = 1 + random.Below(cluster.size());
      auto& network = cluster.network();
      switch (random.Below(8)) {
        case 0: cluster.Tick(id); break;
        case 1: cluster.Elapse(raft::testing::kTick); break;
        case 2:
          if (cluster.alive(id)) cluster.Propose(id, "p" + std::to_string(step));
          if (cluster.alive(id) && random.OneIn(6)) {
            changes += cluster.ProposeRandomChange(id, random, 5) ? 1u : 0u;
          }
          break;
        case 3:
          if (cluster.alive(id) && cluster.writes_in_flight(id) > 0) {
            cluster.CompleteWrite(id, !random.OneIn(4));
          } else if (cluster.alive(id) && !cluster.marks(id).empty()) {
            cluster.NotifyDurable(id, cluster.marks(id)[random.Below(cluster.marks(id).size())]);
          }
          break;
        case 4:
          if (cluster.alive(id)) cluster.ApplyOne(id);
          break;
        case 5:
          if (!random.OneIn(25)) break;
          if (cluster.alive(id)) {
            cluster.Crash(id, random.Below(cluster.writes_in_flight(id) + 1), random.OneIn(2));
          } else {
            cluster.Restart(id);
          }
          break;
        case 6:
          if (cluster.alive(id)) cluster.CompleteColdRead(id, random.OneIn(5));
          if (cluster.alive(id)) cluster.SendSnapshot(id, random.OneIn(5));
          if (cluster.alive(id) && random.OneIn(5)) cluster.Evict(id);
          if (cluster.alive(id) && random.OneIn(9)) cluster.Compact(id, random.Below(100));
          break;
        default:
          if (random.OneIn(20)) cluster.Settle();
          if (!network.empty()) cluster.Deliver(random.Below(network.size()), random.OneIn(5));
      }
    }
    ASSERT_THAT(problems, IsEmpty()) << "seed " << seed;
    ASSERT_THAT(cluster.violation(), IsEmpty()) << "seed " << seed;
    compared += oracle.compared();
    committed += oracle.highest_commit().value();
  }
  // A run in which nothing happens proves nothing.
  EXPECT_GT(compared, 500'000u);
  EXPECT_GT(committed, 3000u);
  EXPECT_GT(changes, 100u);
}

}  // namespace
}  // namespace rutile::sim
