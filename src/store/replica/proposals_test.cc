// What the clients of a leader that loses its office are told of their writes.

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

// What a write is answered, in words; "waits" before.
using Answer = std::shared_ptr<std::string>;

std::string Told(const WriteOutcome& outcome) {
  const auto* error = std::get_if<RegionError>(&outcome);
  if (error == nullptr) return std::get<CommandResult>(outcome).swapped ? "swapped" : "done";
  if (std::holds_alternative<StaleCommand>(*error)) return "stale";
  if (std::holds_alternative<NotLeader>(*error)) return "not leader";
  return ToString(*error);
}

void CutOff(sim::SimNetwork& network, std::size_t store, std::size_t stores) {
  for (std::size_t i = 0; i < stores; ++i) {
    if (i != store) network.Partition({StoreId(store + 1)}, {StoreId(i + 1)});
  }
}

// The entry of a proposal, 2@2, behind a committed one.
class ProposalsTest : public ::testing::Test {
 protected:
  ProposalsTest() {
    tail_.AppendOwn(Term(1), EntryType::kEmpty, {});
    tail_.CommitTo(Index(1));
    tail_.AppendOwn(Term(2), EntryType::kNormal, Bytes("x"));
    proposals_.Push({.id = {Term(2), Index(2)},
                     .done = [this](const WriteOutcome& outcome) { told_ = Told(outcome); }});
  }
  // What another leader sends stands behind the first entry now.
  void Append(Entries entries) {
    ASSERT_TRUE(tail_.Append(LogSlice{.prev = {Term(1), Index(1)}, .entries = std::move(entries)}));
    proposals_.RefuseOverruled(tail_);
  }
  void CommitTo(Index index) {
    tail_.CommitTo(index);
    proposals_.RefuseOverruled(tail_);
  }

  raft::LogTail tail_{LogId()};
  Proposals proposals_{RegionId(2)};
  std::string told_ = "waits";
};

TEST_F(ProposalsTest, AnotherEntryInTheirPlaceDecidesNothingUntilItIsCommitted) {
  Append({{.id = {Term(3), Index(2)}}});
  EXPECT_EQ("waits", told_);
  CommitTo(Index(2));
  EXPECT_EQ("stale", told_);
  EXPECT_EQ(0u, proposals_.size());
}

TEST_F(ProposalsTest, AnEntryThatWasCutMayComeBackAndBeCommitted) {
  Append({{.id = {Term(3), Index(2)}}});
  Append({{.id = {Term(2), Index(2)}, .type = EntryType::kNormal, .payload = Bytes("x")},
          {.id = {Term(4), Index(3)}}});
  CommitTo(Index(2));
  CommitTo(Index(3));
  EXPECT_EQ("waits", told_) << "apply tells";
  EXPECT_EQ(1u, proposals_.Take({Term(4), Index(3)}).size());
}

// An older leader's entry says nothing of what a later one has written.
TEST_F(ProposalsTest, AnEntryOfAnEarlierTermDecidesNothing) {
  Append({{.id = {Term(1), Index(2)}}});
  CommitTo(Index(2));
  EXPECT_EQ(0u, proposals_.Take({Term(1), Index(2)}).size());
  EXPECT_EQ("waits", told_) << "until one of a later term is committed";
  ASSERT_TRUE(tail_.Append(
      LogSlice{.prev = {Term(1), Index(2)}, .entries = {{.id = {Term(3), Index(3)}}}}));
  CommitTo(Index(3));
  EXPECT_EQ("stale", told_);
}

TEST_F(ProposalsTest, ASnapshotOfAnEarlierTermDoesNotHaveThem) {
  tail_.Reset({Term(1), Index(3)});
  proposals_.SettleBySnapshot({Term(1), Index(3)});
  proposals_.RefuseOverruled(tail_);
  EXPECT_EQ("waits", told_);
  ASSERT_TRUE(tail_.Append(
      LogSlice{.prev = {Term(1), Index(3)}, .entries = {{.id = {Term(3), Index(4)}}}}));
  CommitTo(Index(4));
  EXPECT_EQ("stale", told_);
}

class LostOfficeTest : public testing::SimulatedStores {
 protected:
  WriteDone Note(const Answer& answer) {
    return [answer](const WriteOutcome& outcome) {
      EXPECT_EQ("waits", *answer) << "answered twice";
      *answer = Told(outcome);
    };
  }
  Answer PutAt(std::size_t i, std::string suffix) {
    auto answer = std::make_shared<std::string>("waits");
    Put(i, 0, std::move(suffix), "x", Note(answer));
    return answer;
  }
  // Whoever leads in the place of store `old`.
  std::size_t AwaitNextLeader(std::size_t old) {
    EXPECT_TRUE(world_.RunUntil([&] { return LeaderOf(0).value_or(old) != old; }, Seconds(20)));
    return LeaderOf(0).value_or((old + 1) % kStores);
  }
  bool Holds(std::size_t i, const std::string& suffix) {
    const auto found =
        processes_[i].engine->Get(engine::Family::kDefault, codec::DataKey(KeyOf(0) + suffix));
    return found.ok() && found.value().has_value();
  }
};

TEST_F(LostOfficeTest, WhatTheNextLeaderCommitsIsDoneWithItsResult) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  // It is heard and does not hear: the others have its entries, and it does not know.
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i != old) network_.Cut(StoreId(i + 1), StoreId(old + 1));
  }
  const Answer put = PutAt(old, "a");
  Command swap;
  swap.mutations.push_back(
      {.kind = Mutation::Kind::kCompareAndSwap, .key = KeyOf(0) + "b", .value = "x"});
  const Answer swapped = std::make_shared<std::string>("waits");
  store(old).Write({.region = RegionOf(0)}, std::move(swap), Note(swapped));
  world_.RunFor(Milliseconds(100));
  CutOff(network_, old, kStores);
  const std::size_t next = AwaitNextLeader(old);
  world_.RunFor(Seconds(60));
  EXPECT_TRUE(Holds(next, "a"));
  EXPECT_EQ("waits", *put) << "who is cut off cannot know";
  network_.HealAll();
  world_.RunFor(Seconds(1));
  EXPECT_EQ("done", *put);
  EXPECT_EQ("swapped", *swapped);
  EXPECT_TRUE(Holds(old, "a"));
}

TEST_F(LostOfficeTest, WhatHasNoPlaceInTheLogIsStale) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  CutOff(network_, old, kStores);
  // The log is decided where the next leader has written less, too.
  std::vector<Answer> lost;
  for (int i = 0; i < 20; ++i) {
    lost.push_back(PutAt(old, "a" + std::to_string(i)));
    world_.RunFor(Milliseconds(10));
  }
  const std::size_t next = AwaitNextLeader(old);
  world_.RunFor(Seconds(2));
  for (const Answer& answer : lost) EXPECT_EQ("waits", *answer);
  const Answer late = PutAt(old, "b");
  world_.RunFor(Seconds(2));
  EXPECT_EQ("not leader", *late) << "it was not proposed";
  network_.HealAll();
  world_.RunFor(Seconds(1));
  for (const Answer& answer : lost) EXPECT_EQ("stale", *answer);
  const Answer again = PutAt(next, "a0");
  world_.RunFor(Seconds(1));
  EXPECT_EQ("done", *again);
}

// Bounded, and whoever comes later is not told to wait for them.
TEST_F(LostOfficeTest, WhatWaitsForADecisionKeepsItsPlaceAndNobodyBusy) {
  options_.max_waiting_writes = 8;
  options_.max_waiting_write_bytes = 4000;
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  CutOff(network_, old, kStores);
  std::vector<Answer> lost;
  for (int i = 0; i < 8; ++i) lost.push_back(PutAt(old, "a"));
  EXPECT_THAT(*PutAt(old, "a"), HasSubstr("too many writes wait"));
  AwaitNextLeader(old);
  world_.RunFor(Seconds(2));
  EXPECT_EQ(8u, Replicas(old).front().waiting_writes);
  EXPECT_EQ(0u, Replicas(old).front().waiting_write_bytes) << "the payload is the log's";
  EXPECT_EQ("not leader", *PutAt(old, "a"));
  network_.HealAll();
  world_.RunFor(Seconds(1));
  for (const Answer& answer : lost) EXPECT_EQ("stale", *answer);
  EXPECT_EQ(0u, Replicas(old).front().waiting_writes);
}

TEST_F(LostOfficeTest, ASnapshotTellsOnlyOfWhatComesAfterIt) {
  options_.kept_log_entries = 0;
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  CutOff(network_, old, kStores);
  std::vector<Answer> lost;
  for (int i = 0; i < 40; ++i) {
    lost.push_back(PutAt(old, "a"));
    world_.RunFor(Milliseconds(10));
  }
  const std::size_t next = AwaitNextLeader(old);
  Answer last;
  for (int i = 0; i < 10; ++i) {
    last = PutAt(next, "b");
    world_.RunFor(Milliseconds(10));
  }
  ASSERT_EQ("done", *last);
  // Nobody has the log any more that would tell.
  for (std::size_t i = 0; i < kStores; ++i) ASSERT_TRUE(processes_[i].engine->Flush().ok());
  world_.RunFor(Seconds(3));
  EXPECT_THAT(*lost.front(), "waits");
  network_.HealAll();
  world_.RunFor(Seconds(5));
  EXPECT_THAT(*lost.front(), HasSubstr("came back as a snapshot"));
  EXPECT_EQ("stale", *lost.back());
}

TEST_F(LostOfficeTest, AReplicaThatIsRemovedWillNeverKnow) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0);
  CutOff(network_, old, kStores);
  const Answer lost = PutAt(old, "a");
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

TEST_F(LostOfficeTest, APoisonedReplicaWillNeverKnow) {
  Begin(1);
  const std::size_t old = AwaitLeaderOf(0), other = (old + 1) % kStores;
  CutOff(network_, old, kStores);
  const Answer lost = PutAt(old, "a");
  world_.RunFor(Milliseconds(10));
  // Two leaders in one term, as far as it can tell.
  raft::Message lie;
  lie.type = raft::MessageType::kHeartbeat;
  lie.from = PeerOf(0, other);
  lie.to = PeerOf(0, old);
  lie.term = store(old).Gate(RegionOf(0))->term;
  network_.Heal(StoreId(other + 1), StoreId(old + 1));
  processes_[other].machine->transport().Send(StoreId(old + 1),
                                              Encode(RaftEnvelope{RegionOf(0), lie}));
  world_.RunFor(Milliseconds(10));
  EXPECT_THAT(*lost, HasSubstr("takes no further part"));
}

class TransactionsOfALostOffice : public kv::testing::TxnStores {
 protected:
  using Reply = std::optional<kv::TxnReply<txn::PrewriteOutcome>>;

  std::shared_ptr<Reply> Prewrite(txn::PrewriteRequest request) {
    auto answer = std::make_shared<Reply>();
    kv().Prewrite(Header(), std::move(request), [answer](kv::TxnReply<txn::PrewriteOutcome> reply) {
      *answer = std::move(reply);
    });
    return answer;
  }
  static std::string ErrorOf(const Reply& reply) {
    if (!reply) return "waits";
    const auto* error = std::get_if<RegionError>(&*reply);
    return error == nullptr ? "none" : ToString(*error);
  }
};

// Its keys are not locked for others, in whatever way, for as long as this store is cut off.
TEST_F(TransactionsOfALostOffice, WhatIsUndecidedKeepsNoKeyToItself) {
  CutOff(network_, leader_, kStores);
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

// No read may come between: it would find neither the lock nor the office gone.
TEST_F(TransactionsOfALostOffice, ReadsHaveEndedBeforeKeysAreFree) {
  Command command;
  command.mutations.push_back({.key = codec::EncodeMemcomparable(Key("a")), .value = "x"});
  CutOff(network_, leader_, kStores);
  std::optional<GateState> then;
  std::string told = "waits";
  store(leader_).Write(
      Header(), std::move(command), [&](const WriteOutcome& outcome) { told = Told(outcome); },
      [&] {
        EXPECT_FALSE(then) << "told twice";
        then = store(leader_).Gate(kRegion);
      });
  world_.RunFor(Seconds(5));
  ASSERT_TRUE(then);
  EXPECT_FALSE(then->is_leader);
  EXPECT_EQ("waits", told);
  network_.HealAll();
  world_.RunFor(Seconds(2));
  EXPECT_EQ("stale", told);
}

}  // namespace
}  // namespace rutile::store
