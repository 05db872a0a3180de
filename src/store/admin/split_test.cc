// Tests split commands, and splits on three simulated stores.

#include "store/admin/split.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "codec/keys.h"
#include "kv/region_metadata.h"
#include "store/testing/simulated_stores.h"
#include "wal/log_streams.h"

namespace rutile::store {
namespace {

const Region kParent{.id = RegionId(7),
                     .start_key = "b",
                     .end_key = "y",
                     .epoch = {.conf_version = 3, .version = 5},
                     .peers = {{PeerId(70), StoreId(1)}, {PeerId(71), StoreId(2)}},
                     .last_peer = PeerId(75)};

TEST(SplitCommandTest, HasGoldenBytes) {
  const SplitCommand split{.epoch = kParent.epoch,
                           .children = {{"m", RegionId(1000), {PeerId(1001), PeerId(1002)}}}};
  EXPECT_EQ(EncodeSplit(split),
            std::string("\x02\x03\x05\x01\x01m\xE8\x07\x02\xE9\x07\xEA\x07", 13));
  EXPECT_TRUE(IsSplit(EncodeSplit(split)));
  EXPECT_FALSE(IsSplit(EncodeCommand({})));
  EXPECT_FALSE(IsSplit(""));
  EXPECT_FALSE(DecodeSplit(EncodeSplit(split) + "x").ok());
  EXPECT_FALSE(DecodeSplit("\x02\x03").ok());
}

TEST(SplitCommandTest, ChildrenAndParentCoverTheOriginalRange) {
  const SplitCommand split{.epoch = kParent.epoch,
                           .children = {{"m", RegionId(1000), {PeerId(1001), PeerId(1002)}},
                                        {"p", RegionId(1003), {PeerId(1004), PeerId(1005)}}}};
  const std::vector<Region> regions =
      RegionsAfterSplit(kParent, DecodeSplit(EncodeSplit(split)).value());
  ASSERT_EQ(regions.size(), 3u);
  const RegionEpoch epoch{.conf_version = 3, .version = 7};
  EXPECT_EQ(regions[0],
            (Region{.id = RegionId(1000),
                    .start_key = "b",
                    .end_key = "m",
                    .epoch = epoch,
                    .peers = {{PeerId(1001), StoreId(1)}, {PeerId(1002), StoreId(2)}}}));
  EXPECT_EQ(regions[1],
            (Region{.id = RegionId(1003),
                    .start_key = "m",
                    .end_key = "p",
                    .epoch = epoch,
                    .peers = {{PeerId(1004), StoreId(1)}, {PeerId(1005), StoreId(2)}}}));
  Region last = kParent;
  last.start_key = "p";
  last.epoch = epoch;
  EXPECT_EQ(regions[2], last);
  EXPECT_EQ(IdsForSplit(kParent, 2), 6u);
}

TEST(SplitCommandTest, UsesEachAllocatedIdOnce) {
  const SplitCommand split = PlanSplit(kParent, {"m", "p"}, 1000).value();
  std::multiset<std::uint64_t> ids;
  for (const SplitCommand::Child& child : split.children) {
    ids.insert(child.region.value());
    for (const PeerId peer : child.peers) ids.insert(peer.value());
  }
  EXPECT_EQ(ids, (std::multiset<std::uint64_t>{1000, 1001, 1002, 1003, 1004, 1005}));
}

TEST(SplitCommandTest, ChildrenSpreadOverAllLogStreams) {
  for (const std::size_t replicas : {1u, 3u, 5u}) {
    Region parent = kParent;
    parent.peers.resize(replicas);
    for (std::size_t streams = 2; streams <= 8; ++streams) {
      std::vector<int> regions(streams);
      for (std::size_t i = 0; i < 100 * streams; ++i) {
        const SplitCommand split = PlanSplit(parent, {"m"}, 1000 + IdsForSplit(parent, i)).value();
        ++regions[wal::StreamIndexOf(split.children[0].region, streams)];
      }
      EXPECT_GT(std::ranges::min(regions), 70) << replicas << " replicas, " << streams;
    }
  }
}

TEST(SplitCommandTest, TakesKeysWithinTheRegionInOrder) {
  for (const std::vector<std::string>& keys : std::vector<std::vector<std::string>>{
           {}, {""}, {"a"}, {"b"}, {"y"}, {"z"}, {"m", "m"}, {"p", "m"}, {"m", "y"}}) {
    EXPECT_EQ(PlanSplit(kParent, keys, 1).status().code(), Code::kFailedPrecondition);
  }
}

class Split : public testing::SimulatedStores {
 protected:
  static std::string Key(const std::string& suffix) { return KeyOf(0) + suffix; }
  static std::string Number(int number) { return KeyOf(static_cast<std::uint64_t>(number)); }

  // Asks store `i` to split `region`, and waits for the outcome.
  SplitOutcome TrySplit(std::size_t i, const std::vector<std::string>& suffixes,
                        RegionId region = RegionOf(0)) {
    std::optional<SplitOutcome> result;
    RequestSplit(i, suffixes, &result, region);
    EXPECT_TRUE(world_.RunUntil([&] { return result.has_value(); }, Seconds(20)));
    return result ? std::move(*result) : SplitOutcome();
  }
  void RequestSplit(std::size_t i, const std::vector<std::string>& suffixes,
                    std::optional<SplitOutcome>* result, RegionId region = RegionOf(0)) {
    SplitRequest request{.first_id = next_id_, .ids = 1000};
    next_id_ += 1000;
    for (const std::string& suffix : suffixes) request.keys.push_back(Key(suffix));
    request.done = [result](SplitOutcome outcome) { *result = std::move(outcome); };
    store(i).Split({.region = region}, std::move(request));
  }
  std::vector<Region> SplitAt(const std::vector<std::string>& suffixes) {
    for (int attempt = 0; attempt < 100; ++attempt) {
      SplitOutcome result = TrySplit(AwaitLeaderOf(0), suffixes);
      if (auto* regions = std::get_if<std::vector<Region>>(&result)) return std::move(*regions);
      world_.RunFor(Milliseconds(100));
    }
    ADD_FAILURE() << "the region was not split";
    return {};
  }

  std::optional<std::size_t> LeaderOfRegion(RegionId region) {
    std::optional<std::size_t> leader;
    Term term;
    for (std::size_t i = 0; i < kStores; ++i) {
      if (processes_[i].store == nullptr) continue;
      const std::optional<LeaseState> state = store(i).GetLeaseState(region);
      if (!state || !state->is_leader || state->term <= term) continue;
      leader = i;
      term = state->term;
    }
    return leader;
  }
  std::optional<WriteOutcome> PutIn(const Region& region, const std::string& suffix,
                                    Duration timeout = Seconds(20)) {
    std::optional<WriteOutcome> outcome;
    const auto leader = LeaderOfRegion(region.id);
    if (!leader) return outcome;
    Command command;
    command.mutations.push_back({.kind = Mutation::Kind::kPut, .key = Key(suffix), .value = "v"});
    store(*leader).Write({.region = region.id, .epoch = region.epoch}, std::move(command),
                         [&](WriteOutcome found) { outcome = std::move(found); });
    world_.RunUntil([&] { return outcome.has_value(); }, timeout);
    return outcome;
  }
  // Retries until the write succeeds.
  void MustPut(const Region& region, const std::string& suffix) {
    const auto is_put = [&] {
      const auto outcome = PutIn(region, suffix);
      return outcome && std::holds_alternative<CommandResult>(*outcome);
    };
    for (int attempt = 0; attempt < 100; ++attempt) {
      if (is_put()) return;
      world_.RunFor(Milliseconds(100));
    }
    ADD_FAILURE() << suffix << " is not written to " << ToString(region);
  }

  // Returns whether every running store has exactly these regions.
  bool StoresHave(const std::vector<Region>& regions) {
    for (std::size_t i = 0; i < kStores; ++i) {
      if (processes_[i].store == nullptr) continue;
      const std::vector<LeaseState> states = store(i).ListLeaseStates();
      if (states.size() != regions.size()) return false;
      for (const Region& descriptor : regions) {
        const auto state = store(i).GetLeaseState(descriptor.id);
        if (!state || *state->region != descriptor) return false;
      }
    }
    return true;
  }
  bool AwaitRegions(const std::vector<Region>& regions, Duration timeout = Seconds(60)) {
    return world_.RunUntil([&] { return StoresHave(regions); }, timeout);
  }
  std::set<std::string> KeysOn(std::size_t i) {
    std::set<std::string> keys;
    const auto snapshot = processes_[i].engine->GetSnapshot();
    const auto iterator = snapshot->NewIterator(engine::ColumnFamily::kDefault, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
      keys.insert(std::string(codec::UserKey(iterator->key())).substr(KeyOf(0).size()));
    }
    return keys;
  }
  // Expects that no replica has needed a snapshot, so every log still starts at the initial
  // position.
  void ExpectNoSnapshots() {
    for (std::size_t i = 0; i < kStores; ++i) {
      for (const ReplicaStatus& replica : Replicas(i)) {
        EXPECT_EQ(replica.base, kInitialLogId.index) << i << " " << ToString(replica.region);
      }
    }
  }

  std::uint64_t next_id_ = 1000;
};

TEST_F(Split, ChildrenAreLedImmediatelyByTheParentsLeader) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  for (const char* suffix : {"a", "c", "e"}) MustPut(regions_[0], suffix);
  const std::vector<Region> regions = SplitAt({"b", "d"});
  ASSERT_EQ(regions.size(), 3u);
  const Duration applied = world_.Now();
  const auto all_led = [&] {
    return std::ranges::all_of(regions, [&](const Region& descriptor) {
      return LeaderOfRegion(descriptor.id) == std::optional(leader);
    });
  };
  EXPECT_TRUE(world_.RunUntil(all_led, Milliseconds(100)));
  for (const Region& descriptor : regions) {
    const std::string key = descriptor.end_key == Key("b")   ? "a2"
                            : descriptor.end_key == Key("d") ? "c2"
                                                             : "e2";
    const auto outcome = PutIn(descriptor, key, Milliseconds(100));
    EXPECT_TRUE(outcome && std::holds_alternative<CommandResult>(*outcome)) << ToString(descriptor);
  }
  EXPECT_LT(world_.Now() - applied, Milliseconds(200));
  EXPECT_TRUE(AwaitRegions(regions));
  world_.RunFor(Seconds(2));
  for (std::size_t i = 0; i < kStores; ++i) {
    EXPECT_EQ(KeysOn(i), (std::set<std::string>{"a", "a2", "c", "c2", "e", "e2"})) << i;
  }
  ExpectNoSnapshots();
}

TEST_F(Split, EpochNotMatchListsAllResultingRegions) {
  Begin(1);
  AwaitLeaderOf(0);
  const std::vector<Region> regions = SplitAt({"b", "d"});
  world_.RunFor(Seconds(1));
  const auto outcome = PutIn(regions_[0], "a");
  ASSERT_TRUE(outcome);
  const auto* error = std::get_if<RegionError>(&*outcome);
  ASSERT_NE(error, nullptr);
  const auto* changed = std::get_if<EpochNotMatch>(error);
  ASSERT_NE(changed, nullptr) << ToString(*error);
  EXPECT_EQ(changed->current.size(), 3u);
  for (const Region& descriptor : regions) {
    EXPECT_EQ(std::ranges::count(changed->current, descriptor), 1) << ToString(descriptor);
  }
}

TEST_F(Split, AWriteThatFollowsTheSplitInTheLogIsRejected) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  MustPut(regions_[0], "z");
  processes_[leader].apply->Pause();
  std::optional<SplitOutcome> split;
  RequestSplit(leader, {"b"}, &split);
  world_.RunFor(Milliseconds(50));
  world_.After(Milliseconds(50), [&] { processes_[leader].apply->Resume(); });
  const auto outcome = PutIn(regions_[0], "a");
  ASSERT_TRUE(outcome && std::holds_alternative<RegionError>(*outcome));
  EXPECT_TRUE(std::holds_alternative<EpochNotMatch>(std::get<RegionError>(*outcome)));
  EXPECT_TRUE(world_.RunUntil([&] { return split.has_value(); }, Seconds(5)));
  EXPECT_EQ(KeysOn(leader), std::set<std::string>{"z"});
}

TEST_F(Split, AnUnappliedMembershipChangePreventsASplit) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  MustPut(regions_[0], "a");
  world_.RunFor(Seconds(1));
  processes_[leader].apply->Pause();
  store(leader).ChangeMembers(
      {.region = RegionOf(0), .epoch = regions_[0].epoch},
      {{MemberStep::Kind::kDemote, {.id = PeerOf(0, (leader + 1) % kStores)}}},
      [](const ChangeOutcome&) {});
  world_.RunFor(Milliseconds(50));
  const SplitOutcome outcome = TrySplit(leader, {"b"});
  ASSERT_TRUE(std::holds_alternative<Status>(outcome));
  EXPECT_THAT(std::get<Status>(outcome).ToString(), ::testing::HasSubstr("a membership change"));
}

TEST_F(Split, AChildIsStoredWithAnAppliedPositionAndItsParentsSafePoint) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  const std::string metadata = kv::EncodeRegionMetadata({.safe_point = mvcc::Timestamp(7)});
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kMeta, codec::SafePointKey(RegionOf(0)), metadata);
  engine::KvEngine& engine = *processes_[leader].engine;
  ASSERT_TRUE(engine.Write(batch).ok());
  const RegionId child = SplitAt({"b"}).at(0).id;
  ASSERT_NE(child, RegionOf(0));
  EXPECT_EQ(engine.Get(engine::ColumnFamily::kMeta, codec::SafePointKey(child)).value(), metadata);
  EXPECT_EQ(engine.Get(engine::ColumnFamily::kMeta, codec::AppliedKey(child)).value(),
            EncodeApplied(kInitialLogId));
}

TEST_F(Split, InvalidRequestsAreRejected) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  for (const std::vector<std::string>& keys :
       std::vector<std::vector<std::string>>{{}, {""}, {"b", "b"}, {"d", "b"}}) {
    const SplitOutcome result = TrySplit(leader, keys);
    const auto* status = std::get_if<Status>(&result);
    ASSERT_NE(status, nullptr);
    EXPECT_EQ(status->code(), Code::kFailedPrecondition) << status->ToString();
  }
  const SplitOutcome elsewhere = TrySplit((leader + 1) % kStores, {"b"});
  ASSERT_TRUE(std::holds_alternative<RegionError>(elsewhere));
  EXPECT_TRUE(std::holds_alternative<NotLeader>(std::get<RegionError>(elsewhere)));
  std::optional<SplitOutcome> stale;
  SplitRequest request{.keys = {Key("b")}, .first_id = 500, .ids = 100};
  request.done = [&](SplitOutcome outcome) { stale = std::move(outcome); };
  store(leader).Split({.region = RegionOf(0), .epoch = RegionEpoch{1, 9}}, std::move(request));
  ASSERT_TRUE(world_.RunUntil([&] { return stale.has_value(); }, Seconds(5)));
  ASSERT_TRUE(std::holds_alternative<RegionError>(*stale));
  EXPECT_TRUE(std::holds_alternative<EpochNotMatch>(std::get<RegionError>(*stale)));
  EXPECT_TRUE(StoresHave({*store(leader).GetLeaseState(RegionOf(0))->region}))
      << "nothing has happened";
}

TEST_F(Split, OnlyOneOfTwoConcurrentSplitsSucceeds) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  std::optional<SplitOutcome> first, second;
  RequestSplit(leader, {"b"}, &first);
  RequestSplit(leader, {"c"}, &second);
  ASSERT_TRUE(world_.RunUntil([&] { return first && second; }, Seconds(20)));
  EXPECT_TRUE(std::holds_alternative<std::vector<Region>>(*first));
  const auto* status = std::get_if<Status>(&*second);
  ASSERT_NE(status, nullptr);
  EXPECT_EQ(status->code(), Code::kUnavailable);
}

// A member that was down replays the splits from the log, and receives no data twice.
TEST_F(Split, AMemberThatLagsNeedsNoSnapshot) {
  Begin(1);
  const std::size_t leader = AwaitLeaderOf(0);
  const std::size_t lagging = (leader + 1) % kStores;
  MustPut(regions_[0], "a");
  Kill(lagging);
  std::vector<Region> regions;
  for (int i = 0; i < 20; ++i) {
    const std::vector<Region> two = SplitAt({Number(i + 1)});
    ASSERT_EQ(two.size(), 2u);
    if (!regions.empty()) regions.pop_back();
    regions.insert(regions.end(), two.begin(), two.end());
    // A write to a child must also reach the member that does not have the child yet.
    MustPut(two[0], Number(i) + "x");
  }
  Start(lagging);
  EXPECT_TRUE(AwaitRegions(regions));
  world_.RunFor(Seconds(5));
  EXPECT_EQ(KeysOn(lagging), KeysOn(leader));
  ExpectNoSnapshots();
}

// A crash can take the engine back to before the split while a child's log survives.
TEST_F(Split, ACrashAtAnyPointLosesNoChild) {
  Begin(1);
  std::vector<Region> regions = {regions_[0]};
  std::set<std::string> written;
  for (int round = 0; round < 30; ++round) {
    const std::string number = Number(round + 1);
    std::optional<SplitOutcome> result;
    RequestSplit(AwaitLeaderOf(0), {number}, &result);
    world_.RunFor(Microseconds(200 * round));
    const bool all = round % 3 == 0;
    const std::size_t one = static_cast<std::size_t>(round) % kStores;
    for (std::size_t i = 0; i < kStores; ++i) {
      if (all || i == one) Kill(i);
    }
    for (std::size_t i = 0; i < kStores; ++i) {
      if (all || i == one) Start(i);
    }
    AwaitLeaderOf(0);
    world_.RunFor(Seconds(3));
    const Region left = *store(*LeaderOf(0)).GetLeaseState(RegionOf(0))->region;
    if (left.start_key == Key(number)) {
      // The child is the region that ends where the parent now starts.
      Region descriptor;
      for (const LeaseState& state : store(*LeaderOf(0)).ListLeaseStates()) {
        if (state.region->end_key == left.start_key) descriptor = *state.region;
      }
      ASSERT_FALSE(descriptor.IsUninitialized()) << round;
      regions.back() = descriptor;
      regions.push_back(left);
      MustPut(descriptor, Number(round) + "x");
      written.insert(Number(round) + "x");
    }
    ASSERT_TRUE(AwaitRegions(regions)) << round;
  }
  EXPECT_GT(regions.size(), 10u);
  world_.RunFor(Seconds(5));
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(KeysOn(i), written) << i;
}

}  // namespace
}  // namespace rutile::store
