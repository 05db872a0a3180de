// Tests regions in which no replica is intact.

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <variant>

#include "base/random.h"
#include "codec/keys.h"
#include "store/repair/check_record.h"
#include "store/repair/piece_message.h"
#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

class RepairFromPeers : public testing::SimulatedStores {
 protected:
  using Records = std::map<std::string, std::string>;
  static constexpr std::uint64_t kKeys = 30;

  void Fill(std::size_t value_bytes = 10) {
    Begin(1);
    AwaitLeaderOf(0);
    for (std::uint64_t key = 0; key < kKeys; ++key) Write(key, std::string(value_bytes, 'v'));
    world_.RunFor(Seconds(1));
  }
  static std::string Stored(std::uint64_t key) { return codec::DataKey(KeyOf(0) + KeyOf(key)); }
  // An empty value deletes the key.
  void Write(std::uint64_t key, const std::string& value) {
    Apply({.kind = value.empty() ? Mutation::Kind::kDelete : Mutation::Kind::kPut,
           .key = KeyOf(0) + KeyOf(key),
           .value = value});
    expected_[Stored(key)] = value;
    if (value.empty()) expected_.erase(Stored(key));
  }
  void Apply(const Mutation& change) {
    for (bool is_written = false; !is_written && !HasFailure();) {
      std::optional<WriteOutcome> outcome;
      store(LeaderOf(0).value_or(0))
          .Write({.region = RegionOf(0)}, {.mutations = {change}},
                 [&](WriteOutcome found) { outcome = std::move(found); });
      ASSERT_TRUE(world_.RunUntil([&] { return outcome.has_value(); }, Seconds(20)));
      is_written = outcome && std::holds_alternative<CommandResult>(*outcome);
      if (!is_written) world_.RunFor(Milliseconds(100));
    }
  }
  // Makes the keys from `first` to `last` unreadable.
  void Damage(std::size_t i, std::uint64_t first, std::uint64_t last) {
    processes_[i].damage->push_back(
        {.first = Stored(first), .last = Stored(last), .what = "a bad file"});
  }
  bool IsRepaired(std::size_t i) {
    return processes_[i].damage->empty() && processes_[i].engine->LostRanges().empty();
  }
  bool AreAllRepaired() { return IsRepaired(0) && IsRepaired(1) && IsRepaired(2); }
  void ExpectAllIntact() {
    ASSERT_TRUE(world_.RunUntil([&] { return AreAllRepaired(); }, Seconds(90)));
    world_.RunFor(Seconds(10));
    for (std::size_t i = 0; i < kStores; ++i) {
      const auto snapshot = processes_[i].engine->GetSnapshot();
      const auto iterator = snapshot->NewIterator(engine::ColumnFamily::kDefault, {});
      Records found;
      for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
        found.emplace(iterator->key(), iterator->value());
      }
      EXPECT_TRUE(found == expected_) << "store " << i;
      EXPECT_TRUE(store(i).damage().empty());
    }
  }

  Records expected_;
};

TEST_F(RepairFromPeers, EachKeyNeedsOnlyOneIntactCopy) {
  Fill(/*value_bytes=*/200'000);
  Damage(0, 0, 19);
  Damage(1, 10, 29);
  Damage(2, 0, 9);
  Damage(2, 20, 29);
  ExpectAllIntact();
  EXPECT_TRUE(ReadCheckRecord(*processes_[0].engine, RegionOf(0)).value().is_copy());
}

TEST_F(RepairFromPeers, WritesDuringTheRepairAreKept) {
  options_.follower_apply_delay = Milliseconds(200);
  Fill();
  for (std::size_t i = 0; i < kStores; ++i) Damage(i, 10 * i, 10 * i + 9);
  SeededRandom random(1);
  for (int i = 0; i < 40'000 && !AreAllRepaired(); ++i) {
    Write(random.Below(kKeys), random.OneIn(3) ? "" : std::to_string(i));
  }
  EXPECT_TRUE(AreAllRepaired());
  ExpectAllIntact();
}

TEST_F(RepairFromPeers, ARangeDeletionPassesTheDamageOfEachReplica) {
  Fill();
  for (std::size_t i = 0; i < kStores; ++i) Damage(i, 10 * i + 2, 10 * i + 7);
  Apply({.kind = Mutation::Kind::kDeleteRange,
         .key = KeyOf(0) + KeyOf(5),
         .value = KeyOf(0) + KeyOf(25)});
  expected_.erase(expected_.find(Stored(5)), expected_.find(Stored(25)));
  Write(14, "after the deletion");
  ExpectAllIntact();
}

TEST_F(RepairFromPeers, ARestartAtAnyPointContinuesIt) {
  Fill();
  for (std::size_t round = 0; round < 12; ++round) {
    for (std::size_t i = 0; i < kStores; ++i) Damage(i, 10 * i, 10 * i + 9);
    const std::size_t crashed = round % kStores;
    ASSERT_TRUE(world_.RunUntil([&] { return processes_[crashed].damage->empty(); }, Seconds(60)));
    world_.RunFor(Milliseconds(40) * static_cast<int>(round));
    Kill(crashed);
    Start(crashed);
    ExpectAllIntact();
  }
}

TEST_F(RepairFromPeers, AReplicaOfADivergedRegionKeepsItsOtherKeys) {
  Fill();
  const std::size_t follower = (AwaitLeaderOf(0) + 1) % kStores;
  engine::KvEngine& engine = *processes_[follower].engine;
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kDefault, Stored(20), "the last right value");
  batch.Put(engine::ColumnFamily::kMeta, codec::VerifiedCheckKey(RegionOf(0)),
            EncodeCheckRecord({.differed = Index(5)}));
  ASSERT_TRUE(engine.Write(batch).ok());
  Damage(follower, 0, 9);
  ASSERT_TRUE(world_.RunUntil([&] { return IsRepaired(follower); }, Seconds(60)));
  EXPECT_EQ(engine.Get(engine::ColumnFamily::kDefault, Stored(20)).value(), "the last right value");
}

TEST_F(RepairFromPeers, NothingIsDroppedWhileAKeyHasNoIntactCopy) {
  Fill();
  Damage(0, 0, 10);
  Damage(1, 10, 20);
  Damage(2, 5, 15);
  world_.RunFor(Seconds(90));
  for (const Process& process : processes_) EXPECT_EQ(process.damage->size(), 1U);
}

TEST(PieceMessages, HaveGoldenBytes) {
  const auto expect = [](const PieceMessage& message, const std::string& bytes) {
    const Datagram datagram = ToDatagram(message);
    EXPECT_EQ(datagram.channel, 15);
    EXPECT_EQ(datagram.payload, bytes);
    EXPECT_EQ(ToDatagram(PieceMessageOf(datagram).value_or(PieceMessage())).payload, bytes);
  };
  expect(PieceQuery{5, RegionId(6), Index(7), {engine::ColumnFamily::kWrite, "k", "m"}, true},
         std::string("\0\5\6\7\2\1k\1m\1", 10));
  expect(PieceReply{5, Index(7), "m", {{"k", "v"}}}, "\1\5\7\1m\1\1k\1v");
}

}  // namespace
}  // namespace rutile::store
