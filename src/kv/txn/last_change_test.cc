// Tests that last-change hints shorten reads and never change their results.

#include "mvcc/last_change.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/diagnostics/request_trace.h"
#include "base/random.h"
#include "codec/keys.h"
#include "engine/testing/engines.h"
#include "kv/ingest/ingest_command.h"
#include "kv/kv_state_machine.h"
#include "kv/testing/txn_stores.h"
#include "mvcc/backward_scanner.h"
#include "txn/actions/commit_record.h"
#include "txn/actions/rollback.h"

namespace rutile::kv {
namespace {

// A get examines the records above the first hint, the one that has it, and the version.
constexpr std::size_t kMaxHintedRecords = mvcc::kRecordsBetweenHints + 2;

store::Mutation ImportedPut(const std::string& key, mvcc::Timestamp start, mvcc::Timestamp at) {
  return {.family = engine::ColumnFamily::kWrite,
          .key = std::string(codec::UserKey(mvcc::VersionKey(key, at))),
          .value = mvcc::EncodeWrite({.start_ts = start, .short_value = "imported"})};
}

// Applies records through a state machine, at any timestamps and in any order.
class LastChangeHints : public ::testing::Test, public store::ApplyBatch {
 public:
  engine::WriteBatch& changes() override { return changes_; }
  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) override {
    return engine_->Get(family, key);
  }
  void Defer(store::BlockingStep /*step*/) override {}

 protected:
  using Kind = mvcc::Write::Kind;
  using Ts = mvcc::Timestamp;

  LastChangeHints() {
    changes_.Put(engine::ColumnFamily::kMeta, codec::RegionKey(region_.id), EncodeRegion(region_));
    Flush();
    EXPECT_TRUE(machine_.Load(*engine_).ok());
  }

  void Flush() { engine_.Write(std::exchange(changes_, {})); }
  RegionMetadata MetadataOf(RegionId region) {
    return ReadMetaRecord(*engine_, codec::SafePointKey(region), DecodeRegionMetadata).value();
  }
  mvcc::HintEpoch CurrentEpoch() { return MetadataOf(region_.id).hint_epoch; }
  void Apply(store::Command command) {
    command.epoch = region_.epoch;
    EXPECT_TRUE(machine_.Apply({}, store::EncodeCommand(command), *this).ok());
    Flush();
  }
  void Import(store::Mutation mutation) {
    Apply({.mutations = {std::move(mutation)}, .timestamp = ++imports_, .is_import = true});
  }
  // Returns the command that adds a record. It is empty if the timestamp is taken.
  store::Command Evaluate(const std::string& key, Kind kind, Ts at) {
    const auto snapshot = engine_->GetSnapshot();
    mvcc::Reader reader(*snapshot, {}, {}, {.epoch = CurrentEpoch(), .may_add = true});
    mvcc::Write write{.kind = kind, .start_ts = at.Prev()};
    if (kind == Kind::kPut) write.short_value = ToString(at);
    txn::Outcome outcome;
    if (kind == Kind::kRollback) {
      outcome = txn::Rollback(reader, {.keys = {key}, .start_ts = at}).value();
    } else if (!txn::AddCommitRecord(reader, key, at, write, &outcome).ok()) {
      return {};
    }
    store::Command command;
    for (const auto& change : outcome.changes.changes()) {
      command.mutations.push_back({.family = change.family,
                                   .key = std::string(codec::UserKey(change.key)),
                                   .value = change.value});
      if (mvcc::HasFirstHint(change.value)) {
        command.mutations.push_back({.kind = store::Mutation::Kind::kEnableHints});
      }
    }
    return command;
  }
  void AddRun(const std::string& key, Kind kind) {
    for (std::uint64_t at = 10; at < 400; at += 2) Apply(Evaluate(key, kind, Ts(at)));
  }

  // Reads `key` in four ways, and returns the commit_ts that each finds. Adds to `examined`.
  std::vector<Ts> ReadAll(const std::string& key, const mvcc::View& view, std::size_t* examined) {
    const auto snapshot = engine_->GetSnapshot();
    std::vector<Ts> found;
    mvcc::Reader reader(*snapshot, {}, {}, {.epoch = view.hint_epoch});
    const auto value = std::get<std::optional<mvcc::FoundValue>>(reader.Get(key, view).value());
    if (value) found.push_back(value->commit_ts);
    const auto version = reader.NewestVersion(key, view.at).value();
    if (version) found.push_back(version->commit_ts);
    *examined += reader.stats().versions;
    const auto drain = [&](mvcc::Scanner&& scanner) {
      while (const auto item = scanner.Next().value()) {
        found.push_back(std::get<mvcc::Scanner::Pair>(*item).commit_ts);
      }
      *examined += scanner.versions();
    };
    drain(mvcc::ForwardScanner(*snapshot, {.view = view}));
    drain(mvcc::BackwardScanner(*snapshot, {.view = view}));
    return found;
  }
  void Clear() {
    changes_.DeleteRange(engine::ColumnFamily::kWrite, codec::DataKey(""), codec::DataEndKey(""));
    Flush();
  }

  engine::testing::EngineUnderTest engine_{engine::testing::EngineKind::kMemory};
  engine::WriteBatch changes_;
  const store::Region region_{.id = RegionId(7), .peers = {{.id = PeerId(1), .store = StoreId(1)}}};
  KvStateMachine machine_{region_};
  std::uint64_t imports_ = 0;
};

TEST_F(LastChangeHints, HaveAFixedEncoding) {
  const mvcc::Write write{.kind = Kind::kLock,
                          .start_ts = Ts(5),
                          .last_change = mvcc::LastChangeHint{Ts(3), mvcc::HintEpoch(2)}};
  EXPECT_EQ(mvcc::EncodeWrite(write), "L\x05l\x03\x02");
  EXPECT_EQ(mvcc::DecodeWrite("L\x05l\x03\x02").value(), write);
  EXPECT_FALSE(mvcc::DecodeWrite("L\x05l\x03").ok());
  EXPECT_EQ(EncodeRegionMetadata({.hint_epoch = mvcc::HintEpoch(2)}),
            std::string(32, '\0') + '\x02');
}

TEST_F(LastChangeHints, BoundTheRecordsThatReadsExamine) {
  for (const Kind kind : {Kind::kLock, Kind::kRollback}) {
    for (const bool exists : {false, true}) {
      Clear();
      if (exists) Apply(Evaluate("a", Kind::kPut, Ts(4)));
      AddRun("a", kind);
      for (const Ts at : {Ts(301), Ts(500)}) {
        const mvcc::View view{
            .at = at, .must_be_latest = at == Ts(500), .hint_epoch = CurrentEpoch()};
        std::size_t examined = 0;
        EXPECT_EQ(ReadAll("a", view, &examined), std::vector<Ts>(exists ? 4 : 0, Ts(4)));
        EXPECT_LE(examined, 4 * (kMaxHintedRecords + mvcc::kStepsBeforeSeek));
      }
    }
  }
}

TEST_F(LastChangeHints, ReadsEqualAPlainWalk) {
  const std::uint64_t seeds = 10 * engine::testing::FromEnvironment("RUTILE_TEST_SCALE", 1);
  std::size_t hinted = 0, plain = 0;
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    SeededRandom random(seed);
    Clear();
    for (std::uint64_t now = 100; now < 500; ++now) {
      const std::string key = random.OneIn(2) ? "a" : "b";
      const Ts past(2 * (now - random.Below(60)));
      Kind kind = random.OneIn(3) ? Kind::kRollback : Kind::kLock;
      if (random.OneIn(30)) kind = random.OneIn(3) ? Kind::kDelete : Kind::kPut;
      store::Command command = Evaluate(key, kind, random.OneIn(2) ? past : Ts(2 * now));
      // Imports and deletions take no latches, so they can overtake an evaluated command.
      if (random.OneIn(150)) Import(ImportedPut(key, past, past.Next()));
      if (random.OneIn(150)) Apply({.mutations = {ImportedPut(key, past.Next(), past.Next())}});
      if (random.OneIn(50)) {
        changes_.DeleteRange(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, past),
                             mvcc::EndOfVersions(mvcc::LockKey(key)));
        Flush();
      }
      if (!command.mutations.empty()) Apply(std::move(command));
      const Ts at(2 * now - random.Below(30));
      ASSERT_EQ(ReadAll(key, {.at = at, .hint_epoch = CurrentEpoch()}, &hinted),
                ReadAll(key, {.at = at}, &plain));
    }
  }
  EXPECT_LT(hinted, plain);
}

TEST_F(LastChangeHints, DoNotHideACommitWhoseLeaderHasCompactedThemAway) {
  const store::Command commit = Evaluate("a", Kind::kPut, Ts(4));
  AddRun("a", Kind::kRollback);
  Apply({.mutations = {{.kind = store::Mutation::Kind::kRaiseSafePoint,
                        .value = EncodeCommandTimestamp(Ts(450))}}});
  Apply(commit);
  std::size_t examined = 0;
  EXPECT_EQ(ReadAll("a", {.at = Ts(500), .hint_epoch = CurrentEpoch()}, &examined),
            std::vector<Ts>(4, Ts(4)));
}

TEST_F(LastChangeHints, TheEpochFollowsIngestionsSplitsAndMerges) {
  const store::Mutation ingest{
      .kind = store::Mutation::Kind::kIngest,
      .value = EncodeIngestCommand({.epoch = region_.epoch, .imports = {{.write_records = 1}}})};
  Import(ingest);
  EXPECT_TRUE(CurrentEpoch().IsZero());  // Older binaries can still read the metadata.
  AddRun("a", Kind::kLock);
  const store::Region child{.id = RegionId(8)};
  ASSERT_TRUE(machine_.Split({child, region_}, *this).ok());
  Flush();
  EXPECT_EQ(MetadataOf(child.id).hint_epoch, mvcc::HintEpoch(1));
  Import(ingest);
  Apply({.mutations = {{.kind = store::Mutation::Kind::kRaiseSafePoint,
                        .value = EncodeCommandTimestamp(Ts(9))}}});
  KvStateMachine target(child);
  ASSERT_TRUE(target.Load(*engine_).ok());
  ASSERT_TRUE(target.CommitMerge(region_, *this).ok());
  Flush();
  EXPECT_EQ(MetadataOf(child.id).hint_epoch, mvcc::HintEpoch(2));
  EXPECT_EQ(MetadataOf(child.id).safe_point, Ts(9));
}

class HintsOnStores : public testing::TxnStores {
 protected:
  HintsOnStores() {
    limits_.scheduler.hints_enabled = [this] { return is_enabled_; };
  }

  void CommitLocks(int count) {
    for (int i = 0; i < count; ++i) {
      const mvcc::Timestamp start = Now();
      txn::PrewriteRequest request = Puts({Key("a")}, "", start);
      request.mutations.front().kind = txn::Mutation::Kind::kLock;
      Must(Await(&TxnKv::Prewrite, std::move(request)));
      Must(Await(&TxnKv::Commit,
                 txn::CommitRequest{.keys = {Key("a")}, .start_ts = start, .commit_ts = Now()}));
    }
  }
  std::uint64_t ExaminedToRead(const std::string& expected) {
    store::RequestHeader header = Header();
    header.context.trace = std::make_shared<RequestTrace>(store(leader_).clock().Now());
    EXPECT_EQ(Read(Key("a"), Now(), header), expected);
    return header.context.trace->count(RequestTrace::Counter::kVersionsExamined);
  }

  bool is_enabled_ = false;
};

TEST_F(HintsOnStores, FollowAnUpgradeACrashAndAnImport) {
  Write({Key("a")}, "put");
  const mvcc::Timestamp start = Now(), commit = Now();
  CommitLocks(20);
  EXPECT_EQ(ExaminedToRead("put"), 21U);
  is_enabled_ = true;
  CommitLocks(2);
  EXPECT_LE(ExaminedToRead("put"), kMaxHintedRecords);

  for (std::size_t i = 0; i < kStores; ++i) Stop(i);
  RestartAll();
  leader_ = AwaitLeaderOf(0);
  EXPECT_LE(ExaminedToRead("put"), kMaxHintedRecords);

  bool is_imported = false;
  store(leader_).Write(Header(),
                       {.mutations = {ImportedPut(Key("a"), start, commit)},
                        .timestamp = Now().value(),
                        .is_import = true},
                       [&](const store::WriteOutcome&) { is_imported = true; });
  ASSERT_TRUE(world_.RunUntil([&] { return is_imported; }, Seconds(10)));
  EXPECT_EQ(ExaminedToRead("imported"), 23U);
  CommitLocks(1);
  EXPECT_LE(ExaminedToRead("imported"), kMaxHintedRecords);
}

}  // namespace
}  // namespace rutile::kv
