#include "placement/state_machine.h"

#include <gmock/gmock.h>

#include "base/hex.h"
#include "engine/kv_engine.h"

namespace rutile::placement {
namespace {

// Only collects changes, because placement's commands do not read the engine.
class Batch final : public store::ApplyBatch {
 public:
  engine::WriteBatch& changes() override { return changes_; }
  Result<std::optional<std::string>> Get(engine::ColumnFamily, std::string_view) override {
    return Status(Code::kInternal, "placement reads from memory");
  }

 private:
  engine::WriteBatch changes_;
};

std::string Apply(StateMachine& machine, const Command& command) {
  Batch batch;
  Result<store::WriteOutcome> outcome = machine.Apply({}, EncodeCommand(command), batch);
  EXPECT_TRUE(outcome.ok());
  EXPECT_FALSE(batch.changes().empty());
  return std::get<store::CommandResult>(outcome.value()).payload;
}

TEST(PlacementState, CommandsSurviveEncoding) {
  const StoreInfo info{StoreId(3), "n3", "127.0.0.1:1", "8.5.0"};
  for (const Command& command : std::vector<Command>{
           PutStore{info}, AllocateIds{7}, RaiseTimestampBound{99}, RaiseGcSafePoint{5},
           SetServiceSafePoint{"backup", {4, 100}, 50}, PutValue{"k", "v"},
           PutValue{"k", std::nullopt}, CompareAndPutValue{"k", std::nullopt, "v"},
           CompareAndPutValue{"k", "v", std::nullopt}, CreateKeyspace{"ks", {{"a", "b"}}, 9},
           SetKeyspaceState{3, Keyspace::State::kArchived, 9}, RaiseClusterVersion{2},
           BeginMove{RegionId(7), {.to = StoreId(3)}}, EndMove{RegionId(7)}, AddStore{info},
           SetStoreState{StoreId(3), StoreState::kTombstone}, SetReplicas{3},
           EtcdCommand(GrantLease{.id = 4, .ttl_seconds = 5})}) {
    Result<Command> decoded = DecodeCommand(EncodeCommand(command));
    ASSERT_TRUE(decoded.ok());
    EXPECT_EQ(decoded.value().index(), command.index());
    EXPECT_EQ(EncodeCommand(decoded.value()), EncodeCommand(command));
    const bool is_later = std::holds_alternative<EtcdCommand>(command) ||
                          std::holds_alternative<RaiseClusterVersion>(command);
    const bool moves = command.index() >= Command(BeginMove()).index() && !is_later;
    const std::uint64_t version = is_later ? cluster_version::kSplits : cluster_version::kFirst;
    EXPECT_EQ(ClusterVersionFor(EncodeCommand(command)), moves ? cluster_version::kMoves : version);
  }
  EXPECT_FALSE(DecodeCommand("").ok());
  EXPECT_FALSE(DecodeCommand("\x63").ok());
  EXPECT_FALSE(DecodeCommand(EncodeCommand(AllocateIds{7}) + "x").ok());
}

TEST(PlacementState, CommandsHaveGoldenBytes) {
  const auto expect = [](const Command& command, const std::string& hex) {
    EXPECT_EQ(ToHex(EncodeCommand(command)), hex);
    EXPECT_EQ(ToHex(EncodeCommand(DecodeCommand(*FromHex(hex)).value())), hex);
  };
  const StoreInfo info{StoreId(3), "a", "b", "c"};
  const Move move{.kind = static_cast<OperatorKind>(1),
                  .from = StoreId(2),
                  .to = StoreId(3),
                  .peer = PeerId(4)};
  expect(PutStore{info}, "0103016101620163");
  expect(AllocateIds{300}, "02ac02");
  expect(RaiseTimestampBound{9}, "0309");
  expect(RaiseGcSafePoint{9}, "0409");
  expect(SetServiceSafePoint{"a", {2, 3}, 4}, "050161020304");
  expect(PutValue{"a", "b"}, "060161010162");
  expect(CompareAndPutValue{"a", std::nullopt, "b"}, "07016100010162");
  expect(CreateKeyspace{"a", {{"b", "c"}}, 9}, "080001610009000101620163");
  expect(SetKeyspaceState{3, Keyspace::State::kArchived, 9}, "09030002000900");
  expect(RaiseClusterVersion{2}, "0a02");
  expect(BeginMove{RegionId(7), move}, "0b0701020304");
  expect(EndMove{RegionId(7)}, "0c07");
  expect(AddStore{info}, "0d03016101620163");
  expect(SetStoreState{StoreId(3), static_cast<StoreState>(1)}, "0e0301");
  expect(SetReplicas{3}, "0f03");
  expect(PutSetting{2, "a", std::nullopt}, "1002016100");
  expect(EtcdCommand(CompactHistory{5}), "200305");
}

TEST(PlacementState, GuardedVersionsAreRaisedByACommandThatEarlierReleasesDoNotKnow) {
  EXPECT_EQ(EncodeCommand(RaiseClusterVersion{6}), "\x0a\x06");
  EXPECT_EQ(EncodeCommand(RaiseClusterVersion{7}), "\x11\x07");
  EXPECT_EQ(ClusterVersionFor("\x11\x07"), 7u);
}

TEST(PlacementState, PutSettingRequiresTheCurrentRevision) {
  const PutSetting first{.revision = 0, .name = "a", .value = "b"};
  EXPECT_EQ(std::string("\x10\x00\x01"
                        "a\x01\x01"
                        "b",
                        7),
            EncodeCommand(first));
  EXPECT_EQ(cluster_version::kSettings, ClusterVersionFor(EncodeCommand(first)));
  StateMachine machine;
  EXPECT_EQ("1", Apply(machine, first));
  EXPECT_EQ(
      "\x01\x01"
      "a\x01"
      "b",
      EncodeSettings(*machine.View()->settings));
  EXPECT_EQ(*machine.View()->settings, DecodeSettings("\x01\x01"
                                                      "a\x01"
                                                      "b")
                                           .value());

  Batch batch;
  EXPECT_TRUE(machine.Apply({}, EncodeCommand(PutSetting{.name = "a"}), batch).ok());
  EXPECT_TRUE(batch.changes().empty());
  EXPECT_EQ("b", machine.View()->settings->Find("a"));
  EXPECT_EQ("1", Apply(machine, PutSetting{.revision = 1, .name = "a"}));
  EXPECT_EQ((Settings{.revision = 2}), *machine.View()->settings);
}

TEST(PlacementState, IdsAreNeverReused) {
  StateMachine machine;
  EXPECT_EQ(Apply(machine, AllocateIds{10}), "1000");
  EXPECT_EQ(Apply(machine, AllocateIds{1}), "1010");
  EXPECT_EQ(Apply(machine, AllocateIds{1}), "1011");
}

TEST(PlacementState, BoundsAndSafePointsOnlyRise) {
  StateMachine machine;
  Apply(machine, RaiseTimestampBound{100});
  Apply(machine, RaiseTimestampBound{50});
  EXPECT_EQ(machine.View()->timestamp_bound_ms, 100u);
  EXPECT_EQ(Apply(machine, RaiseGcSafePoint{7}), "7");
  EXPECT_EQ(Apply(machine, RaiseGcSafePoint{3}), "7");
  EXPECT_EQ(machine.View()->cluster_version, 1);
  Apply(machine, RaiseClusterVersion{3});
  Apply(machine, RaiseClusterVersion{2});
  EXPECT_EQ(machine.View()->cluster_version, 3);
}

TEST(PlacementState, MoveGetsAPeerIdAndStaysUntilItEnds) {
  StateMachine machine;
  const std::uint64_t next = machine.View()->next_id;
  Apply(machine, BeginMove{RegionId(7), {.from = StoreId(1), .to = StoreId(4)}});
  const Move begun = machine.View()->moves.at(RegionId(7));
  EXPECT_EQ(begun.peer, PeerId(next));
  EXPECT_EQ(begun.to, StoreId(4));
  EXPECT_EQ(machine.View()->next_id, next + 1);
  Apply(machine, EndMove{RegionId(7)});
  EXPECT_TRUE(machine.View()->moves.empty());
}

TEST(PlacementState, JoiningStoreNeedsAUniqueNameAndAddress) {
  StateMachine machine;
  const auto why_not = [&machine](const StoreInfo& info) {
    Batch batch;
    auto outcome = machine.Apply({}, EncodeCommand(AddStore{info}), batch);
    return std::get<store::CommandResult>(outcome.value()).payload;
  };
  EXPECT_EQ(why_not({StoreId(1), "n1", "a:1", ""}), "");
  EXPECT_EQ(why_not({StoreId(1), "n1", "a:1", ""}), "");  // A repeated request succeeds.
  EXPECT_THAT(why_not({StoreId(2), "n1", "b:1", ""}), testing::HasSubstr("--name"));
  EXPECT_THAT(why_not({StoreId(2), "n2", "a:1", ""}), testing::HasSubstr("--listen"));
  EXPECT_EQ(machine.View()->stores.size(), 1u);
  // A tombstone frees its name and address, and cannot join again.
  Apply(machine, SetStoreState{StoreId(1), StoreState::kTombstone});
  EXPECT_EQ(why_not({StoreId(2), "n1", "a:1", ""}), "");
  EXPECT_THAT(why_not({StoreId(1), "n3", "c:1", ""}), testing::HasSubstr("removed"));
}

TEST(PlacementState, TombstoneStateIsFinal) {
  StateMachine machine;
  Apply(machine, SetStoreState{StoreId(1), StoreState::kDecommissioning});
  EXPECT_EQ(machine.View()->StateOf(StoreId(1)), StoreState::kDecommissioning);
  Apply(machine, SetStoreState{StoreId(1), StoreState::kServing});
  EXPECT_EQ(machine.View()->StateOf(StoreId(1)), StoreState::kServing);
  Apply(machine, SetStoreState{StoreId(1), StoreState::kTombstone});
  Batch batch;
  const SetStoreState back{StoreId(1), StoreState::kServing};
  EXPECT_TRUE(machine.Apply({}, EncodeCommand(back), batch).ok());
  EXPECT_EQ(machine.View()->StateOf(StoreId(1)), StoreState::kTombstone);
}

TEST(PlacementState, ExpiredServiceSafePointIsRemoved) {
  StateMachine machine;
  Apply(machine, SetServiceSafePoint{"backup", {42, 100}, 50});
  EXPECT_EQ(machine.View()->service_safe_points.at("backup").safe_point, 42u);
  Apply(machine, SetServiceSafePoint{"backup", {42, 49}, 50});
  EXPECT_TRUE(machine.View()->service_safe_points.empty());
}

TEST(PlacementState, ServiceSafePointBelowTheLowestIsRejected) {
  StateMachine machine;
  const auto set = [&machine](const std::string& service, std::uint64_t point) {
    Batch batch;
    auto outcome =
        machine.Apply({}, EncodeCommand(SetServiceSafePoint{service, {point, 100}, 50}), batch);
    const auto& result = std::get<store::CommandResult>(outcome.value());
    return DecodeLowestSafePoint(result.payload).value();
  };
  Apply(machine, RaiseGcSafePoint{10});
  // The GC safe point is 10, and no service has a lower one.
  EXPECT_EQ(set("backup", 9), (LowestSafePoint{"gc_worker", {10, ServiceSafePoint::kNever}}));
  EXPECT_TRUE(machine.View()->service_safe_points.empty());
  EXPECT_EQ(set("backup", 20).service, "gc_worker");
  EXPECT_EQ(set("gc_worker", 30), (LowestSafePoint{"backup", {20, 100}}));
  EXPECT_EQ(set("late", 15), (LowestSafePoint{"backup", {20, 100}}));
  EXPECT_FALSE(machine.View()->service_safe_points.contains("late"));
  // All services have expired, including the GC worker's own safe point.
  EXPECT_EQ(FindLowestSafePoint(*machine.View(), 100),
            (LowestSafePoint{"gc_worker", {10, ServiceSafePoint::kNever}}));
  Apply(machine, RaiseGcSafePoint{25});
  EXPECT_EQ(FindLowestSafePoint(*machine.View(), 50), (LowestSafePoint{"backup", {25, 100}}));
}

TEST(PlacementState, CompareAndPutWritesOnlyOnAMatch) {
  StateMachine machine;
  const auto put = [&machine](std::optional<std::string> expected,
                              std::optional<std::string> value) {
    Batch batch;
    auto outcome =
        machine.Apply({}, EncodeCommand(CompareAndPutValue{"k", expected, value}), batch);
    const bool done = std::get<store::CommandResult>(outcome.value()).payload == "1";
    EXPECT_EQ(done, !batch.changes().empty());
    return done;
  };
  EXPECT_FALSE(put("a", "b"));
  EXPECT_TRUE(put(std::nullopt, "a"));
  EXPECT_FALSE(put(std::nullopt, "b"));
  EXPECT_FALSE(put("b", std::nullopt));
  EXPECT_EQ(machine.View()->etcd.Find("k")->value, "a");
  EXPECT_TRUE(put("a", std::nullopt));
  EXPECT_EQ(machine.View()->etcd.Find("k"), nullptr);
}

TEST(PlacementState, KeyspaceCommandsUpdateTheState) {
  StateMachine machine;
  const auto created = DecodeKeyspaceOutcome(Apply(machine, CreateKeyspace{"ks", {{"a", "b"}}, 9}));
  EXPECT_EQ(created.value().keyspace.id, 1u);
  EXPECT_EQ(machine.View()->keyspaces.at(1), created.value().keyspace);
  const auto disabled =
      DecodeKeyspaceOutcome(Apply(machine, SetKeyspaceState{1, Keyspace::State::kDisabled, 10}));
  EXPECT_EQ(machine.View()->keyspaces.at(1), disabled.value().keyspace);
  // A rejected command writes nothing to the engine.
  Batch batch;
  ASSERT_TRUE(machine.Apply({}, EncodeCommand(CreateKeyspace{"ks", {}, 11}), batch).ok());
  EXPECT_TRUE(batch.changes().empty());
}

TEST(PlacementState, AViewNeverChanges) {
  StateMachine machine;
  const auto before = machine.View();
  Apply(machine, PutValue{"k", "v"});
  EXPECT_EQ(before->etcd.Find("k"), nullptr);
  EXPECT_EQ(machine.View()->etcd.Find("k")->value, "v");
}

}  // namespace
}  // namespace rutile::placement
