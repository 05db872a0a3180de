// Tests the responses to writes whose leader steps down.

#include "store/replica/proposals.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "codec/keys.h"
#include "kv/testing/txn_stores.h"
#include "raft/log_tail.h"
#include "store/peer_message.h"
#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

// The response to a write as a string. It is "waits" until the write completes.
using Response = std::shared_ptr<std::string>;

std::string Describe(const WriteOutcome& outcome) {
  const auto* error = std::get_if<RegionError>(&outcome);
  if (error == nullptr) return std::get<CommandResult>(outcome).swapped ? "swapped" : "done";
  if (std::holds_alternative<StaleCommand>(*error)) return "stale";
  if (std::holds_alternative<NotLeader>(*error)) return "not leader";
  return ToString(*error);
}

void Isolate(sim::SimNetwork& network, std::size_t store, std::size_t stores) {
  for (std::size_t i = 0; i < stores; ++i) {
    if (i != store) network.Partition({StoreId(store + 1)}, {StoreId(i + 1)});
  }
}

// The log has a committed entry at index 1, followed by a proposal at index 2 in term 2.
class ProposalsTest : public ::testing::Test {
 protected:
  ProposalsTest() {
    tail_.AppendOwn(Term(1), EntryType::kEmpty, {});
    tail_.CommitTo(Index(1));
    tail_.AppendOwn(Term(2), EntryType::kNormal, Bytes("x"));
    proposals_.Push({.id = {Term(2), Index(2)}, .done = [this](const WriteOutcome& outcome) {
                       outcome_ = Describe(outcome);
                     }});
  }
  // Replaces everything after the first entry with `entries` from another leader.
  void Append(Entries entries) {
    ASSERT_TRUE(tail_.Append(LogSlice{.prev = {Term(1), Index(1)}, .entries = std::move(entries)}));
    proposals_.RejectSuperseded(tail_);
  }
  void CommitTo(Index index) {
    tail_.CommitTo(index);
    proposals_.RejectSuperseded(tail_);
  }

  raft::LogTail tail_{LogId()};
  Proposals proposals_{RegionId(2)};
  std::string outcome_ = "waits";
};

TEST_F(ProposalsTest, AnotherEntryAtTheSameIndexDecidesNothingUntilItIsCommitted) {
  Append({{.id = {Term(3), Index(2)}}});
  EXPECT_EQ("waits", outcome_);
  CommitTo(Index(2));
  EXPECT_EQ("stale", outcome_);
  EXPECT_EQ(0u, proposals_.size());
}

TEST_F(ProposalsTest, ATruncatedEntryMayReturnAndBeCommitted) {
  Append({{.id = {Term(3), Index(2)}}});
  Append({{.id = {Term(2), Index(2)}, .type = EntryType::kNormal, .payload = Bytes("x")},
          {.id = {Term(4), Index(3)}}});
  CommitTo(Index(2));
  CommitTo(Index(3));
  EXPECT_EQ("waits", outcome_) << "apply completes the proposal";
  EXPECT_EQ(1u, proposals_.TakeCommitted({Term(4), Index(3)}).size());
}

// An entry of an earlier leader proves nothing about the entries of a later one.
TEST_F(ProposalsTest, AnEntryOfAnEarlierTermDecidesNothing) {
  Append({{.id = {Term(1), Index(2)}}});
  CommitTo(Index(2));
  EXPECT_EQ(0u, proposals_.TakeCommitted({Term(1), Index(2)}).size());
  EXPECT_EQ("waits", outcome_) << "until one of a later term is committed";
  ASSERT_TRUE(tail_.Append(
      LogSlice{.prev = {Term(1), Index(2)}, .entries = {{.id = {Term(3), Index(3)}}}}));
  CommitTo(Index(3));
  EXPECT_EQ("stale", outcome_);
}

TEST_F(ProposalsTest, ASnapshotOfAnEarlierTermDoesNotCoverAProposal) {
  tail_.Reset({Term(1), Index(3)});
  proposals_.FailCoveredBySnapshot({Term(1), Index(3)});
  proposals_.RejectSuperseded(tail_);
  EXPECT_EQ("waits", outcome_);
  ASSERT_TRUE(tail_.Append(
      LogSlice{.prev = {Term(1), Index(3)}, .entries = {{.id = {Term(3), Index(4)}}}}));
  CommitTo(Index(4));
  EXPECT_EQ("stale", outcome_);
}

class StepDownTest : public testing::SimulatedStores {
 protected:
  WriteDone RecordInto(const Response& response) {
    return [response](const WriteOutcome& outcome) {
      EXPECT_EQ("waits", *response) << "answered twice";
      *response = Describe(outcome);
    };
  }
  Response PutAt(std::size_t i, std::string suffix) {
    auto response = std::make_shared<std::string>("waits");
    Put(i, 0, std::move(suffix), "x", RecordInto(response));
    return response;
  }
  // Returns the store that becomes the leader in place of store `old`.
  std::size_t AwaitNextLeader(std::size_t old) {
    EXPECT_TRUE(world_.RunUntil([&] { return LeaderOf(0).value_or(old) != old; }, Seconds(20)));
    return LeaderOf(0).value_or((old + 1) % kStores);
  }
  bool Holds(std::size_t i, const std::string& suffix) {
    const auto found = processes_[i].engine->Get(engine::ColumnFamily::kDefault,
                                                 codec::DataKey(KeyOf(0) + suffix));
    return found.ok() && found.value().has_value();
  }
};

TEST_F(StepDownTest, WritesThatTheNextLeaderCommitsSucceedWithTheirResults) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  // The leader can send but not receive, so the followers have its entries and it does not know.
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i != old) network_.Cut(StoreId(i + 1), StoreId(old + 1));
  }
  const Response put = PutAt(old, "a");
  Command swap;
  swap.mutations.push_back(
      {.kind = Mutation::Kind::kCompareAndSwap, .key = KeyOf(0) + "b", .value = "x"});
  const Response swapped = std::make_shared<std::string>("waits");
  store(old).Write({.region = RegionOf(0)}, std::move(swap), RecordInto(swapped));
  world_.RunFor(Milliseconds(100));
  Isolate(network_, old, kStores);
  const std::size_t next = AwaitNextLeader(old);
  world_.RunFor(Seconds(60));
  EXPECT_TRUE(Holds(next, "a"));
  EXPECT_EQ("waits", *put) << "an isolated leader cannot know the outcome";
  network_.HealAll();
  world_.RunFor(Seconds(1));
  EXPECT_EQ("done", *put);
  EXPECT_EQ("swapped", *swapped);
  EXPECT_TRUE(Holds(old, "a"));
}

TEST_F(StepDownTest, WritesThatAreNotInTheNewLogAreStale) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  Isolate(network_, old, kStores);
  // The writes are decided even at indexes that the next leader's log does not reach.
  std::vector<Response> lost;
  for (int i = 0; i < 20; ++i) {
    lost.push_back(PutAt(old, "a" + std::to_string(i)));
    world_.RunFor(Milliseconds(10));
  }
  const std::size_t next = AwaitNextLeader(old);
  world_.RunFor(Seconds(2));
  for (const Response& response : lost) EXPECT_EQ("waits", *response);
  const Response late = PutAt(old, "b");
  world_.RunFor(Seconds(2));
  EXPECT_EQ("not leader", *late) << "it was not proposed";
  network_.HealAll();
  world_.RunFor(Seconds(1));
  for (const Response& response : lost) EXPECT_EQ("stale", *response);
  const Response again = PutAt(next, "a0");
  world_.RunFor(Seconds(1));
  EXPECT_EQ("done", *again);
}

// Undecided writes stay within the limit, and a later write gets NotLeader instead of ServerIsBusy.
TEST_F(StepDownTest, UndecidedWritesKeepTheirQuota) {
  options_.max_waiting_writes = 8;
  options_.max_waiting_write_bytes = 4000;
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  Isolate(network_, old, kStores);
  std::vector<Response> lost;
  for (int i = 0; i < 8; ++i) lost.push_back(PutAt(old, "a"));
  EXPECT_THAT(*PutAt(old, "a"), HasSubstr("too many writes wait"));
  AwaitNextLeader(old);
  world_.RunFor(Seconds(2));
  EXPECT_EQ(8u, Replicas(old).front().waiting_writes);
  EXPECT_EQ(0u, Replicas(old).front().waiting_write_bytes) << "the log owns the payload";
  EXPECT_THAT(*PutAt(old, "a"), HasSubstr("too many writes wait"));
  network_.HealAll();
  world_.RunFor(Seconds(1));
  for (const Response& response : lost) EXPECT_EQ("stale", *response);
  EXPECT_EQ(0u, Replicas(old).front().waiting_writes);
}

TEST_F(StepDownTest, ASnapshotLeavesTheWritesThatItCoversUndetermined) {
  options_.kept_log_entries = 0;
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  Isolate(network_, old, kStores);
  std::vector<Response> lost;
  for (int i = 0; i < 40; ++i) {
    lost.push_back(PutAt(old, "a"));
    world_.RunFor(Milliseconds(10));
  }
  const std::size_t next = AwaitNextLeader(old);
  Response last;
  for (int i = 0; i < 10; ++i) {
    last = PutAt(next, "b");
    world_.RunFor(Milliseconds(10));
  }
  ASSERT_EQ("done", *last);
  // After the flush, all stores compact the entries that would show the outcome.
  for (std::size_t i = 0; i < kStores; ++i) ASSERT_TRUE(processes_[i].engine->Flush().ok());
  world_.RunFor(Seconds(3));
  EXPECT_THAT(*lost.front(), "waits");
  network_.HealAll();
  world_.RunFor(Seconds(5));
  EXPECT_THAT(*lost.front(), HasSubstr("was restored from a snapshot"));
  EXPECT_EQ("stale", *lost.back());
}

TEST_F(StepDownTest, ARemovedReplicaReportsUndetermined) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  Isolate(network_, old, kStores);
  const Response lost = PutAt(old, "a");
  const std::size_t next = AwaitNextLeader(old);
  world_.RunFor(Seconds(1));
  bool removed = false;
  store(next).ChangeMembers({.region = RegionOf(0)},
                            {{.kind = MemberStep::Kind::kRemove, .peer = {.id = PeerOf(0, old)}}},
                            [&](const ChangeOutcome& outcome) {
                              const auto* status = std::get_if<Status>(&outcome);
                              removed = status != nullptr && status->ok();
                            });
  ASSERT_TRUE(world_.RunUntil([&] { return removed; }, Seconds(5)));
  EXPECT_EQ("waits", *lost);
  network_.HealAll();
  EXPECT_TRUE(world_.RunUntil([&] { return *lost != "waits"; }, Seconds(20)));
  EXPECT_THAT(*lost, HasSubstr("the replica was removed"));
}

TEST_F(StepDownTest, APoisonedReplicaReportsUndetermined) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0), other = (old + 1) % kStores;
  Isolate(network_, old, kStores);
  const Response lost = PutAt(old, "a");
  world_.RunFor(Milliseconds(10));
  // The replica sees a second leader in its own term, which poisons it.
  raft::Message conflicting;
  conflicting.type = raft::MessageType::kHeartbeat;
  conflicting.from = PeerOf(0, other);
  conflicting.to = PeerOf(0, old);
  conflicting.term = store(old).GetLeaseState(RegionOf(0))->term;
  network_.Heal(StoreId(other + 1), StoreId(old + 1));
  processes_[other].machine->transport().Send(StoreId(old + 1),
                                              Encode(RaftEnvelope{RegionOf(0), conflicting}));
  world_.RunFor(Milliseconds(10));
  EXPECT_THAT(*lost, HasSubstr("is poisoned"));
}

class TxnStepDownTest : public kv::testing::TxnStores {
 protected:
  using Reply = std::optional<kv::TxnReply<txn::PrewriteOutcome>>;

  std::shared_ptr<Reply> Prewrite(txn::PrewriteRequest request) {
    auto response = std::make_shared<Reply>();
    kv().Prewrite(
        Header(), std::move(request),
        [response](kv::TxnReply<txn::PrewriteOutcome> reply) { *response = std::move(reply); });
    return response;
  }
  static std::string ErrorOf(const Reply& reply) {
    if (!reply) return "waits";
    const auto* error = std::get_if<RegionError>(&*reply);
    return error == nullptr ? "none" : ToString(*error);
  }
};

// An undecided write must hold neither latches nor in-memory locks while its store is isolated.
TEST_F(TxnStepDownTest, AnUndecidedWriteReleasesItsKeys) {
  Isolate(network_, leader_, kStores);
  const auto first = Prewrite(Async({Key("a")}, "x"));
  const auto behind = Prewrite(Puts({Key("a")}, "y", Now()));
  EXPECT_EQ(1u, kv().concurrency().locked_keys());
  EXPECT_EQ(1u, kv().scheduler().waiting());
  world_.RunFor(Seconds(5));
  EXPECT_EQ("waits", ErrorOf(*first));
  EXPECT_THAT(ErrorOf(*behind), StartsWith("peer is not the leader"));
  EXPECT_EQ(0u, kv().concurrency().locked_keys());
  EXPECT_EQ(0u, kv().scheduler().waiting());
  network_.HealAll();
  world_.RunFor(Seconds(2));
  EXPECT_THAT(ErrorOf(*first), HasSubstr("not executed"));
  leader_ = AwaitLeaderOf(0);
  EXPECT_EQ("absent", Read(Key("a"), Now()));
}

// Reads must stop before the keys are released. Otherwise a read in between would miss the lock and
// still be served by the former leader.
TEST_F(TxnStepDownTest, ReadsStopBeforeKeysAreReleased) {
  Command command;
  command.mutations.push_back({.key = codec::EncodeMemcomparable(Key("a")), .value = "x"});
  Isolate(network_, leader_, kStores);
  std::optional<LeaseState> at_step_down;
  std::string result = "waits";
  store(leader_).Write(
      Header(), std::move(command),
      [&](const WriteOutcome& outcome) { result = Describe(outcome); },
      [&] {
        EXPECT_FALSE(at_step_down) << "called twice";
        at_step_down = store(leader_).GetLeaseState(kRegion);
      });
  world_.RunFor(Seconds(5));
  ASSERT_TRUE(at_step_down);
  EXPECT_FALSE(at_step_down->is_leader);
  EXPECT_EQ("waits", result);
  network_.HealAll();
  world_.RunFor(Seconds(2));
  EXPECT_EQ("stale", result);
}

}  // namespace
}  // namespace rutile::store
