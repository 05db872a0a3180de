// Tests the rebuild of replicas whose data the disk has damaged.

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>
#include <variant>

#include "codec/keys.h"
#include "kv/raw/raw_value.h"
#include "store/peer_message.h"
#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

class Rebuild : public testing::SimulatedStores {
 protected:
  WriteOutcome Run(std::size_t i, Command command) {
    std::optional<WriteOutcome> outcome;
    store(i).Write({.region = RegionOf(0)}, std::move(command),
                   [&](WriteOutcome found) { outcome = std::move(found); });
    EXPECT_TRUE(world_.RunUntil([&] { return outcome.has_value(); }, Seconds(20)));
    return outcome.value_or(RegionError());
  }
  void PutSome(int count) {
    for (int i = 0; i < count; ++i) {
      Command command;
      command.mutations.push_back({.kind = Mutation::Kind::kPut,
                                   .key = KeyOf(0) + std::to_string(++puts_),
                                   .value = kv::EncodeRawValue(std::string(50, 'v'), 0)});
      ASSERT_TRUE(std::holds_alternative<CommandResult>(Run(AwaitLeaderOf(0), command)));
    }
  }

  void Damage(std::size_t i, int put) {
    const std::string key = codec::DataKey(KeyOf(0) + std::to_string(put));
    processes_[i].damage->push_back({.family = engine::ColumnFamily::kDefault,
                                     .first = key,
                                     .last = key,
                                     .what = "a bad block"});
  }
  // Damages a level 0 SST that has keys of the first two regions, in the block of put number 2.
  void DamageShared(std::size_t i, int scrub_steps = 0) {
    processes_[i].damage->push_back({.first = codec::DataKey(KeyOf(0) + "1"),
                                     .last = codec::DataKey(KeyOf(1) + "x"),
                                     .what = "a bad file",
                                     .bad_key = codec::DataKey(KeyOf(0) + "2"),
                                     .is_level0 = true,
                                     .scrub_steps = scrub_steps});
  }
  // Starts two regions with some data, and returns the store that leads the first.
  std::size_t BeginTwo() {
    Begin(2);
    PutSome(4);
    AwaitLeaderOf(1);
    return AwaitLeaderOf(0);
  }
  static Command SwapOfPut2() {
    Command swap;
    swap.mutations.push_back({.kind = Mutation::Kind::kCompareAndSwap,
                              .key = KeyOf(0) + "2",
                              .value = "new",
                              .expected = std::string(50, 'v')});
    return swap;
  }
  // Returns whether store `i` has every key that was put, and can read it.
  bool IsIntact(std::size_t i) {
    if (processes_[i].store == nullptr || !processes_[i].damage->empty()) return false;
    if (store(i).IsRebuilding() || !store(i).damage().empty()) return false;
    const auto snapshot = processes_[i].engine->GetSnapshot();
    const auto iterator = snapshot->NewIterator(engine::ColumnFamily::kDefault, {});
    int found = 0;
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) ++found;
    return iterator->status().ok() && found == puts_;
  }
  bool BecomesIntact(std::size_t i) {
    return world_.RunUntil([&] { return IsIntact(i); }, Seconds(60));
  }

  int puts_ = 0;
};

TEST_F(Rebuild, ADamagedFollowerIsRebuilt) {
  Begin(1);
  PutSome(5);
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t follower = (leader + 1) % kStores;
  Damage(follower, 3);
  EXPECT_TRUE(BecomesIntact(follower));
  EXPECT_TRUE(store(follower).damage().empty() ||
              world_.RunUntil([&] { return store(follower).damage().empty(); }, Seconds(10)));
  EXPECT_EQ(AwaitLeaderOf(0), leader);
  EXPECT_EQ(store(leader).GetLeaseState(RegionOf(0))->region->epoch.conf_version, 1u)
      << "still a member";
  PutSome(2);
  EXPECT_TRUE(BecomesIntact(follower));
}

TEST_F(Rebuild, TheSnapshotOfABackupDoesNotDelayIt) {
  Begin(1);
  PutSome(5);
  const std::size_t follower = (AwaitLeaderOf(0) + 1) % kStores;
  const auto backup = processes_[follower].engine->GetLastingSnapshot();
  Damage(follower, 3);
  EXPECT_TRUE(BecomesIntact(follower));
  const std::string key = codec::DataKey(KeyOf(0) + "3");
  EXPECT_EQ(backup->Get(engine::ColumnFamily::kDefault, key).status().code(), Code::kOutOfRange);
}

TEST_F(Rebuild, ARebuiltReplicaKeepsItsVote) {
  Begin(1);
  PutSome(5);
  const std::size_t leader = AwaitLeaderOf(0);
  const auto stop_and_read_vote = [this](std::size_t i) {
    Kill(i);
    const auto log = wal::LogStreams::Open(processes_[i].machine->disk(), {});
    return DecodeHardState(log.value().regions.at(RegionOf(0)).state).value().vote;
  };
  const std::size_t follower = (leader + 1) % kStores;
  ASSERT_EQ(stop_and_read_vote(follower), PeerOf(0, leader));
  ASSERT_TRUE(TryStart(follower).ok());
  Damage(follower, 3);
  ASSERT_TRUE(BecomesIntact(follower));
  EXPECT_EQ(stop_and_read_vote(follower), PeerOf(0, leader));
}

TEST_F(Rebuild, ADamagedLeaderStepsDownFirst) {
  Begin(1);
  PutSome(5);
  const std::size_t leader = AwaitLeaderOf(0);
  Damage(leader, 1);
  EXPECT_TRUE(BecomesIntact(leader));
  PutSome(1);
  EXPECT_TRUE(BecomesIntact(leader));
}

// The repair of the SST involves the replicas of both regions.
TEST_F(Rebuild, AnSstMayHaveDataOfSeveralRegions) {
  Begin(2);
  PutSome(5);
  const std::size_t damaged = (AwaitLeaderOf(0) + 1) % kStores;
  AwaitLeaderOf(1);
  processes_[damaged].damage->push_back({.family = engine::ColumnFamily::kDefault,
                                         .first = codec::DataKey(KeyOf(0) + "2"),
                                         .last = codec::DataKey(KeyOf(1) + "x"),
                                         .what = "a bad file"});
  EXPECT_TRUE(BecomesIntact(damaged));
  EXPECT_TRUE(world_.RunUntil([&] { return CountLeaders() == 2; }, Seconds(20)));
}

TEST_F(Rebuild, WhileAnotherVoterIsDownTheRepairIsInPlace) {
  Begin(1);
  PutSome(3);
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t damaged = (leader + 1) % kStores;
  const std::size_t away = (leader + 2) % kStores;
  Kill(away);
  Damage(damaged, 1);
  EXPECT_FALSE(world_.RunUntil([&] { return store(damaged).IsRebuilding(); }, Seconds(60)));
  EXPECT_TRUE(IsIntact(damaged));
  PutSome(2);  // The damaged replica is still needed for the quorum.
  Start(away);
  EXPECT_TRUE(BecomesIntact(damaged));
  EXPECT_TRUE(BecomesIntact(away));
}

TEST_F(Rebuild, ACrashAtAnyMomentLosesNothing) {
  Begin(1);
  PutSome(4);
  for (int step = 0; step < 40; ++step) {
    const std::size_t damaged = (AwaitLeaderOf(0) + 1) % kStores;
    Damage(damaged, 1 + step % puts_);
    world_.RunFor(Milliseconds(3900 + 10 * step));
    Kill(damaged);
    Start(damaged);
    ASSERT_TRUE(BecomesIntact(damaged)) << step;
  }
}

// Applying a compare-and-swap has to read the damaged key.
TEST_F(Rebuild, AReplicaThatCannotApplyASwapIsRebuilt) {
  Begin(1);
  PutSome(4);
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t follower = (leader + 1) % kStores;
  Damage(follower, 2);
  ASSERT_TRUE(std::holds_alternative<CommandResult>(Run(leader, SwapOfPut2())));
  EXPECT_TRUE(BecomesIntact(follower));
}

TEST_F(Rebuild, ALeaderThatCannotApplyASwapNeverReturnsTheOldValue) {
  const std::size_t leader = BeginTwo();
  DamageShared(leader, /*scrub_steps=*/1000);
  const WriteOutcome outcome = Run(leader, SwapOfPut2());
  EXPECT_TRUE(std::holds_alternative<Undetermined>(std::get<RegionError>(outcome)));
  processes_[leader].damage->clear();  // The other replicas have applied the swap.
  const auto snapshot = processes_[leader].engine->GetSnapshot();
  EXPECT_FALSE(snapshot->Get(engine::ColumnFamily::kDefault, codec::DataKey(KeyOf(0) + "2")).ok());
  EXPECT_TRUE(snapshot->Get(engine::ColumnFamily::kDefault, codec::DataKey(KeyOf(0) + "3")).ok());
}

TEST_F(Rebuild, ApplyMeetsASharedSstBeforeTheScrubber) {
  const std::size_t leader = BeginTwo();
  const std::size_t follower = (leader + 1) % kStores;
  DamageShared(follower, /*scrub_steps=*/1000);
  ASSERT_TRUE(std::holds_alternative<CommandResult>(Run(leader, SwapOfPut2())));
  EXPECT_TRUE(BecomesIntact(follower));
}

TEST_F(Rebuild, RemovalMeetsASharedSstBeforeTheScrubber) {
  const std::size_t leader = BeginTwo();
  const std::size_t follower = (leader + 1) % kStores;
  DamageShared(follower, /*scrub_steps=*/1000);
  store(leader).ChangeMembers({.region = RegionOf(0)},
                              {{MemberStep::Kind::kRemove, {.id = PeerOf(0, follower)}}},
                              [](const ChangeOutcome&) {});
  puts_ = 0;  // The removed replica keeps none of the keys.
  EXPECT_TRUE(BecomesIntact(follower));
  EXPECT_FALSE(store(follower).GetLeaseState(RegionOf(0)));
}

TEST_F(Rebuild, ASnapshotMeetsASharedSstOnBothSides) {
  options_.kept_log_entries = 0;
  const std::size_t leader = BeginTwo();
  const std::size_t behind = (leader + 1) % kStores;
  Kill(behind);
  PutSome(4);
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i == behind) continue;
    ASSERT_TRUE(processes_[i].engine->Flush().ok());
  }
  world_.RunFor(Seconds(30));
  DamageShared(leader, /*scrub_steps=*/1000);
  DamageShared(behind, /*scrub_steps=*/1000);
  Start(behind);
  EXPECT_TRUE(BecomesIntact(behind));
  EXPECT_TRUE(BecomesIntact(leader));
}

TEST_F(Rebuild, TwoStoresWithSharedSstsAreBothRepaired) {
  BeginTwo();
  for (std::size_t round = 0; round < 9; ++round) {
    const std::size_t one = round % kStores;
    const std::size_t other = (one + 1) % kStores;
    DamageShared(one);
    world_.RunFor(Milliseconds(450) * static_cast<int>(round));
    DamageShared(other);
    ASSERT_TRUE(BecomesIntact(one)) << round;
    ASSERT_TRUE(BecomesIntact(other)) << round;
  }
}

TEST_F(Rebuild, ARestartAtAnyPointContinuesTheRepairOfASharedSst) {
  BeginTwo();
  for (int step = 0; step < 40; ++step) {
    const std::size_t damaged = AwaitLeaderOf(1);
    DamageShared(damaged);
    ASSERT_TRUE(world_.RunUntil([&] { return processes_[damaged].damage->empty(); }, Seconds(30)));
    world_.RunFor(Microseconds(25) * step * step);
    Kill(damaged);
    Start(damaged);
    ASSERT_TRUE(BecomesIntact(damaged)) << step;
  }
}

TEST_F(Rebuild, NothingIsDroppedWhileEveryCopyIsDamaged) {
  BeginTwo();
  for (std::size_t i = 0; i < kStores; ++i) Kill(i);
  for (std::size_t i = 0; i < kStores; ++i) DamageShared(i);
  for (std::size_t i = 0; i < kStores; ++i) Start(i);
  world_.RunFor(Seconds(60));
  for (std::size_t i = 0; i < kStores; ++i) {
    EXPECT_EQ(store(i).damage(), std::vector<std::string>{"a bad file"});
    EXPECT_TRUE(processes_[i]
                    .engine->Get(engine::ColumnFamily::kDefault, codec::DataKey(KeyOf(0) + "3"))
                    .value());
  }
}

TEST_F(Rebuild, AnSstStaysWhileOneOfItsRegionsHasNoOtherReplica) {
  const std::size_t leader = BeginTwo();
  const std::size_t damaged = AwaitLeaderOf(1);
  for (std::size_t i = 0; i < kStores; ++i) {
    if (i == damaged) continue;
    store(damaged).ChangeMembers({.region = RegionOf(1)},
                                 {{MemberStep::Kind::kRemove, {.id = PeerOf(1, i)}}},
                                 [](const ChangeOutcome&) {});
    world_.RunFor(Seconds(2));
  }
  ASSERT_EQ(store(leader).LastKnownDescriptor(RegionOf(1)).peers.size(), 1u);
  DamageShared(damaged);
  processes_[damaged].damage->back().bad_key.clear();
  world_.RunFor(Seconds(60));
  EXPECT_EQ(processes_[damaged].damage->size(), 1u);
  EXPECT_TRUE(processes_[damaged].engine->LostRanges().empty());
}

TEST_F(Rebuild, ASoleReplicaKeepsServingItsIntactData) {
  regions_.push_back({.id = RegionOf(0),
                      .start_key = KeyOf(0),
                      .end_key = KeyOf(1),
                      .epoch = {.conf_version = 1, .version = 1},
                      .peers = {{.id = PeerOf(0, 0), .store = StoreId(1)}}});
  processes_[0].machine =
      std::make_unique<sim::Machine>(world_, network_, StoreId(1), sim::Machine::Options{});
  Start(0);
  PutSome(3);
  Damage(0, 2);
  Command remove;
  remove.mutations.push_back(
      {.kind = Mutation::Kind::kDeleteRange, .key = KeyOf(0), .value = KeyOf(1)});
  for (int i = 0; i < 2; ++i) {
    const WriteOutcome outcome = Run(0, remove);
    ASSERT_TRUE(std::holds_alternative<RegionError>(outcome));
    EXPECT_NE(ToString(std::get<RegionError>(outcome)).find("a bad block"), std::string::npos);
    PutSome(1);
    Kill(0);
    Start(0);
  }
  world_.RunFor(Seconds(10));
  EXPECT_EQ(store(0).damage().size(), 1u);
}

}  // namespace
}  // namespace rutile::store
