#include "kv/changes/timestamped_writes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>

#include "codec/memcomparable.h"
#include "kv/bulk/imports.h"
#include "kv/bulk/txn_export.h"
#include "kv/changes/history_metadata.h"
#include "kv/changes/raw_history.h"
#include "kv/changes/raw_history_starter.h"
#include "kv/raw/raw_value.h"
#include "kv/testing/raw_stores.h"
#include "kv/txn/txn_kv.h"

namespace rutile::kv {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Pair;

// Turns raw history on in all stores. Their TSO grants 101, 102 and so on, and the test can delay
// its responses.
class TimestampedWritesTest : public testing::RawStores {
 protected:
  using Reply = std::shared_ptr<PendingReply<Done>>;

  void SetUp() override {
    testing::RawStores::SetUp();
    if (!IsSkipped()) Serve({});
  }
  void TearDown() override {
    for (std::size_t i = 0; i < kStores; ++i) Kill(i);
  }
  void Serve(const TimestampedWrites::Options& options,
             codec::ApiVersion api = codec::ApiVersion::kV1) {
    for (std::size_t i = 0; i < kStores; ++i) {
      writes_[i] = std::make_unique<TimestampedWrites>(
          options, TimestampedWrites::Deps{
                       .store = store(i),
                       .executor = processes_[i].machine->NewExecutor("timestamps"),
                       .timestamps = std::bind_front(&TimestampedWritesTest::Issue, this),
                       .is_supported = [this] { return is_supported_; },
                       .refresh_version = [this](auto done) { done(refresh_()); }});
      raw_[i] = std::make_unique<RawKv>(store(i), clock(i), RawLimits{.keeps_history = true}, api,
                                        writes_[i].get());
    }
  }
  void Issue(std::uint32_t count, TimestampDone done) {
    requests_.push_back(count);
    if (requests_.size() > available_requests_) return done(Status(Code::kUnavailable, "no TSO"));
    const mvcc::Timestamp last(issued_ += count);
    if (!delays_) return done(last);
    delayed_ = [last, done = std::move(done)]() mutable { done(last); };
  }
  void Respond() { std::exchange(delayed_, {})(); }

  TimestampedWrites& writes() { return *writes_[leader_]; }
  Reply BeginPut(std::string key, std::string value,
                 const store::RequestHeader& header = Header()) {
    auto reply = std::make_shared<PendingReply<Done>>();
    raw().Put(header, {{std::move(key), std::move(value)}}, Into(reply));
    return reply;
  }
  std::string DeleteRange(std::string start, std::string end) {
    const auto reply = std::make_shared<PendingReply<Done>>();
    raw().DeleteRange(Header(), std::move(start), std::move(end), Into(reply));
    return ErrorOf(Await(reply));
  }
  void MoveLeaderTo(std::size_t to) {
    store(leader_).TransferLeadership(RegionOf(0), PeerOf(0, to));
    ASSERT_TRUE(world_.RunUntil([&] { return LeaderOf(0) == to; }, Seconds(10)));
    leader_ = AwaitLeaderOf(0);
  }
  // Writes the keys "k1000", "k1001" and so on, in commands of 20 keys.
  void Fill(int keys, const std::string& value = "v") {
    for (int first = 0; first < keys; first += 20) {
      std::vector<RawPair> pairs;
      for (int n = first; n < std::min(first + 20, keys); ++n) {
        pairs.push_back({"k" + std::to_string(1000 + n), value});
      }
      ASSERT_EQ(ErrorOf(Put(std::move(pairs))), "none");
    }
    requests_.clear();
  }

  // Returns the leader's raw history as "key@timestamp=value", newest first for each key. The value
  // of a deletion is "-".
  std::vector<std::string> History() {
    const auto snapshot = processes_[leader_].engine->GetSnapshot();
    const auto records = snapshot->NewIterator(engine::ColumnFamily::kWrite, RawHistoryBounds({}));
    std::vector<std::string> shown;
    for (records->Seek({}); records->Valid(); records->Next()) {
      const RawHistoryKeyParts parts = SplitRawHistoryKey(records->key()).value();
      const RawChange change = DecodeRawChange(records->value()).value();
      shown.push_back(
          parts.key + "@" + ToString(parts.timestamp) + "=" +
          std::string(change.value ? DecodeRawValue(*change.value).value().value : "-"));
    }
    return shown;
  }
  std::ptrdiff_t CountDeletions() {
    return std::ranges::count_if(History(),
                                 [](const std::string& one) { return one.ends_with("=-"); });
  }
  HistoryMetadata Metadata() {
    return ReadHistoryMetadata(*processes_[leader_].engine->GetSnapshot(), RegionOf(0)).value();
  }

  std::array<std::unique_ptr<TimestampedWrites>, kStores> writes_;
  bool is_supported_ = true;
  std::function<Status()> refresh_ = [] { return Status(); };
  bool delays_ = false;
  std::size_t available_requests_ = SIZE_MAX;  // Later requests fail.
  std::vector<std::uint32_t> requests_;        // The number of timestamps in each request.
  std::uint64_t issued_ = 100;
  Task delayed_;
};

TEST_F(TimestampedWritesTest, WritesShareARequestButNotATimestamp) {
  delays_ = true;
  const std::array replies = {BeginPut("a", "1"), BeginPut("a", "2"), BeginPut("a", "3")};
  delays_ = false;
  Respond();
  for (const Reply& reply : replies) EXPECT_EQ(ErrorOf(Await(reply)), "none");
  EXPECT_THAT(requests_, ElementsAre(1, 2));
  EXPECT_THAT(History(), ElementsAre("a@103=3", "a@102=2", "a@101=1"));
  EXPECT_EQ(Get("a"), "3");
}

TEST_F(TimestampedWritesTest, BoundStaysBelowAWriteUntilItIsApplied) {
  MustPut("a", "1");
  EXPECT_THAT(writes().Bounds(), IsEmpty());
  issued_ = 200;
  delays_ = true;
  const Reply reply = BeginPut("a", "2");
  EXPECT_THAT(writes().Bounds(), ElementsAre(Pair(RegionOf(0), mvcc::Timestamp(101))));
  const StoreId self = store(leader_).id();
  for (std::size_t i = 0; i < kStores; ++i) network_.Hold(store(i).id(), self);
  Respond();
  world_.RunFor(Milliseconds(50));
  EXPECT_THAT(writes().Bounds(), ElementsAre(Pair(RegionOf(0), mvcc::Timestamp(200))));
  for (std::size_t i = 0; i < kStores; ++i) network_.Release(store(i).id(), self);
  EXPECT_EQ(ErrorOf(Await(reply)), "none");
  EXPECT_THAT(writes().Bounds(), IsEmpty());
}

TEST_F(TimestampedWritesTest, WriteIsNotProposedInALaterTermOfTheSameStore) {
  const std::size_t first = leader_;
  delays_ = true;
  const Reply reply = BeginPut("a", "stale");
  delays_ = false;
  MoveLeaderTo((first + 1) % kStores);
  MustPut("a", "new");
  MoveLeaderTo(first);
  Respond();
  EXPECT_EQ(ErrorOf(Await(reply)), ToString(store::RegionError(store::StaleCommand())));
  EXPECT_THAT(History(), ElementsAre("a@102=new"));
  EXPECT_THAT(writes().Bounds(), IsEmpty());
}

TEST_F(TimestampedWritesTest, WriteIsNotProposedAfterASplit) {
  delays_ = true;
  const Reply reply = BeginPut("z", "stale");
  store(leader_).Split(Header(),
                       {.keys = {"m"}, .first_id = 1000, .ids = 10, .done = [](const auto&...) {}});
  ASSERT_TRUE(world_.RunUntil([&] { return store(leader_).CountReplicas() == 2; }, Seconds(10)));
  world_.RunFor(Seconds(1));
  Respond();
  EXPECT_TRUE(
      std::holds_alternative<store::EpochNotMatch>(std::get<store::RegionError>(Await(reply))));
  EXPECT_THAT(History(), IsEmpty());
}

TEST_F(TimestampedWritesTest, MisroutedWritesGetTheirRegionErrorWithoutATimestamp) {
  const store::RequestHeader future{.region = RegionOf(0), .epoch = store::RegionEpoch{1, 2}};
  EXPECT_TRUE(std::holds_alternative<store::EpochNotMatch>(
      std::get<store::RegionError>(Await(BeginPut("a", "1", future)))));
  leader_ = (leader_ + 1) % kStores;
  EXPECT_TRUE(std::holds_alternative<store::NotLeader>(std::get<store::RegionError>(
      Await(BeginPut("a", "1", {.region = RegionOf(0), .from_follower = true})))));
  EXPECT_THAT(requests_, IsEmpty());
}

TEST_F(TimestampedWritesTest, WriteIsBusyWhileTheTsoIsUnavailable) {
  available_requests_ = 0;
  EXPECT_THAT(ErrorOf(Put({{"a", "1"}})), HasSubstr("needs a timestamp: no TSO"));
  EXPECT_THAT(writes().Bounds(), IsEmpty());
  available_requests_ = SIZE_MAX;
  MustPut("a", "2");
  EXPECT_THAT(History(), ElementsAre("a@101=2"));
}

TEST_F(TimestampedWritesTest, QueueIsBoundedByCountAndBytes) {
  Serve({.max_writes = 2, .max_bytes = 1000});
  delays_ = true;
  const Reply first = BeginPut("a", "1");
  delays_ = false;
  EXPECT_THAT(ErrorOf(Put({{"b", std::string(1000, 'x')}})), HasSubstr("too many writes"));
  const Reply second = BeginPut("c", "3");
  EXPECT_THAT(ErrorOf(Put({{"d", "4"}})), HasSubstr("too many writes"));
  Respond();
  EXPECT_EQ(ErrorOf(Await(first)), "none");
  EXPECT_EQ(ErrorOf(Await(second)), "none");
  MustPut("e", std::string(2000, 'x'));  // An empty queue admits any write.
}

TEST_F(TimestampedWritesTest, HeldWriteRegistersOnlyAfterTheHold) {
  raw().hold().Begin();
  const Reply reply = BeginPut("a", "1");
  world_.RunFor(Milliseconds(100));
  EXPECT_THAT(writes().Bounds(), IsEmpty());
  EXPECT_THAT(requests_, IsEmpty());
  raw().hold().End();
  EXPECT_EQ(ErrorOf(Await(reply)), "none");
  EXPECT_THAT(History(), ElementsAre("a@101=1"));
}

TEST_F(TimestampedWritesTest, RawWritesNeedTheSettingAndTheClusterVersion) {
  is_supported_ = false;
  MustPut("a", "1");
  is_supported_ = true;
  raw().SetLimits({});
  MustPut("a", "2");
  EXPECT_EQ(DeleteRange("a", "b"), "none");
  EXPECT_THAT(requests_, IsEmpty());
  EXPECT_EQ(Metadata(), HistoryMetadata());
}

TEST_F(TimestampedWritesTest, ALeaderThatHasMissedTheClusterVersionStillRecordsAnImport) {
  const auto try_import = [this] {
    bool is_done = false;
    writes().Write(Header(), {.mutations = {{.key = "a"}}, .is_import = true},
                   [&](const store::WriteOutcome& outcome) {
                     is_done = !std::holds_alternative<store::RegionError>(outcome);
                   });
    world_.RunFor(Seconds(1));
    return is_done;
  };
  is_supported_ = false;
  refresh_ = [] { return Status(Code::kUnavailable, "no placement"); };
  EXPECT_FALSE(try_import());
  refresh_ = [this] {
    is_supported_ = true;
    return Status();
  };
  EXPECT_TRUE(try_import());
  EXPECT_EQ(Metadata().bulk_changes.size(), 1u);
}

TEST_F(TimestampedWritesTest, ALeaderThatHasMissedTheClusterVersionKeepsTheRawHistory) {
  MustPut("a", "1");
  is_supported_ = false;
  refresh_ = [] { return Status(Code::kUnavailable, "no placement"); };
  EXPECT_THAT(ErrorOf(Put({{"a", "2"}})), HasSubstr("the write needs the cluster version"));
  refresh_ = [this] {
    is_supported_ = true;
    return Status();
  };
  MustPut("a", "3");
  is_supported_ = false;
  EXPECT_EQ(DeleteRange("a", "b"), "none");
  EXPECT_THAT(History(), ElementsAre("a@103=-", "a@102=3", "a@101=1"));
  EXPECT_EQ(Metadata().raw_since, mvcc::Timestamp(101));
}

TEST_F(TimestampedWritesTest, AStoreThatCannotLearnTheVersionIsBusy) {
  is_supported_ = false;
  refresh_ = [] { return Status(Code::kUnavailable, "no placement"); };
  std::string error;
  writes_[(leader_ + 1) % kStores]->Write(Header(), {}, [&](const store::WriteOutcome& outcome) {
    error = ToString(std::get<store::RegionError>(outcome));
  });
  EXPECT_THAT(error, HasSubstr("the write needs the cluster version"));
}

TEST_F(TimestampedWritesTest, WriteWithoutHistoryRestartsIt) {
  MustPut("a", "1");
  EXPECT_EQ(Metadata().raw_since, mvcc::Timestamp(101));
  raw().SetLimits({});
  MustPut("a", "2");
  EXPECT_TRUE(Metadata().raw_since.IsZero());
  raw().SetLimits({.keeps_history = true});
  MustPut("a", "3");
  EXPECT_EQ(Metadata().raw_since, mvcc::Timestamp(102));
}

TEST_F(TimestampedWritesTest, RawRangeIsDeletedInBatchesOfKeys) {
  Fill(2100);
  EXPECT_EQ(DeleteRange("k1001", "k3099"), "none");
  EXPECT_EQ(requests_.size(), 3U);
  EXPECT_EQ(CountDeletions(), 2098);
  EXPECT_THAT(Show(Await(Scan({{}}, {.limit = 10}))), ElementsAre("k1000=v", "k3099=v"));
  EXPECT_THAT(Metadata().bulk_changes, IsEmpty());
}

TEST_F(TimestampedWritesTest, RawRangeBatchesCountTheValuesAndTakeEncodedKeys) {
  Serve({}, codec::ApiVersion::kV2);
  Fill(5, std::string(600'000, 'x'));
  EXPECT_EQ(DeleteRange("k", ""), "none");
  EXPECT_EQ(requests_.size(), 3U);
  EXPECT_EQ(CountDeletions(), 5);
  EXPECT_THAT(Show(Await(Scan({{}}, {.limit = 10}))), IsEmpty());
}

TEST_F(TimestampedWritesTest, PartlyDeletedRawRangeIsUndetermined) {
  Fill(1100);
  available_requests_ = 1;
  EXPECT_THAT(DeleteRange("", ""), HasSubstr("only a part of the range was deleted"));
  EXPECT_EQ(CountDeletions(), 1024);
  EXPECT_THAT(DeleteRange("", ""), ::testing::Not(HasSubstr("only a part")));
  available_requests_ = SIZE_MAX;
  EXPECT_EQ(DeleteRange("", ""), "none");
  EXPECT_EQ(CountDeletions(), 1100);
}

class TimestampedSmallEntriesTest : public TimestampedWritesTest {
 protected:
  TimestampedSmallEntriesTest() { options_.max_entry_bytes = 1024; }
};

TEST_F(TimestampedSmallEntriesTest, RawRangeBatchesShrinkToFitAnEntry) {
  Fill(500);
  EXPECT_EQ(DeleteRange("", ""), "none");
  EXPECT_EQ(CountDeletions(), 500);
}

TEST_F(TimestampedWritesTest, RangeDeletionsAreRememberedWithoutTheSetting) {
  raw().SetLimits({});
  TxnKv txn(store(leader_), writes().executor(), {}, {}, &writes());
  int removed = 0;
  const auto count = [&](const TxnReply<RangeRemoved>& reply) {
    removed += std::holds_alternative<RangeRemoved>(reply) ? 1 : 0;
  };
  txn.DeleteRange(Header(), "a", "b", /*notify_only=*/false, count);
  txn.DestroyRange("c", "d", /*is_raw=*/false, count);
  txn.DestroyRange("r", "s", /*is_raw=*/true, count);
  ASSERT_TRUE(world_.RunUntil([&] { return removed == 3; }, Seconds(10)));
  const auto deletion = [](const char* start, const char* end, std::uint64_t at) {
    return BulkChange{.kind = BulkChange::Kind::kDeleteRange,
                      .is_transactional = true,
                      .range = {codec::EncodeMemcomparable(start), codec::EncodeMemcomparable(end)},
                      .first_ts = mvcc::Timestamp(at),
                      .last_ts = mvcc::Timestamp(at)};
  };
  // Raw keys have no history in which their deletion could be missing.
  EXPECT_THAT(Metadata().bulk_changes,
              ElementsAre(deletion("a", "b", 101), deletion("c", "d", 102)));
}

TEST_F(TimestampedWritesTest, ABackupWaitsForARangeDeletionWithAnEarlierTimestamp) {
  TxnKv txn(store(leader_), writes().executor(), {}, {}, &writes());
  const auto must_wait = [&](std::uint64_t at) {
    return ErrorForEarlierWrites(writes(), RegionOf(0), mvcc::Timestamp(at)).has_value();
  };
  bool is_removed = false;
  delays_ = true;
  txn.DeleteRange(Header(), "a", "b", /*notify_only=*/false,
                  [&](const TxnReply<RangeRemoved>&) { is_removed = true; });
  ASSERT_TRUE(world_.RunUntil([&] { return issued_ == 101; }, Seconds(10)));
  EXPECT_TRUE(must_wait(102));
  const StoreId self = store(leader_).id();
  for (std::size_t i = 0; i < kStores; ++i) network_.Hold(store(i).id(), self);
  Respond();
  world_.RunFor(Milliseconds(50));
  EXPECT_TRUE(must_wait(102));
  EXPECT_FALSE(must_wait(100));
  for (std::size_t i = 0; i < kStores; ++i) network_.Release(store(i).id(), self);
  ASSERT_TRUE(world_.RunUntil([&] { return is_removed; }, Seconds(10)));
  EXPECT_FALSE(must_wait(102));
}

// The parameter is the size of a batch. If the import exceeds it, it is ingested as SSTs.
class TimestampedImportsTest : public TimestampedWritesTest,
                               public ::testing::WithParamInterface<std::size_t> {};
INSTANTIATE_TEST_SUITE_P(BatchBytes, TimestampedImportsTest, ::testing::Values(100, 100'000));

TEST_P(TimestampedImportsTest, ImportIsRemembered) {
  std::array<std::shared_ptr<Imports>, kStores> imports;
  for (std::size_t i = 0; i < kStores; ++i) {
    imports[i] =
        std::make_shared<Imports>(Imports::Options{.batch_bytes = GetParam()},
                                  Imports::Deps{.store = store(i),
                                                .engine = *processes_[i].engine,
                                                .files = processes_[i].machine->disk(),
                                                .raw_writes = raw_[i]->hold(),
                                                .executors = {&writes_[i]->executor()},
                                                .all_nodes_ingest_ssts = [] { return true; },
                                                .timestamped_writes = writes_[i].get()});
    ASSERT_TRUE(imports[i]->Open().ok());
    std::unique_ptr<ImportStream> stream = imports[i]->Begin(RegionOf(0), /*on_progress=*/nullptr);
    for (int n = 10; n < 30; ++n) {
      ASSERT_TRUE(stream->Add(std::to_string(n), "value", mvcc::Timestamp(5)).ok());
    }
    imports[i]->Stage("id", std::move(stream),
                      [](const Status& status) { EXPECT_TRUE(status.ok()); });
  }
  world_.RunFor(Seconds(1));
  const auto reply = std::make_shared<PendingReply<Ingested>>();
  imports[leader_]->Ingest(Header(), {"id"}, Into(reply));
  ASSERT_EQ(ErrorOf(Await(reply)), "none");
  EXPECT_EQ(imports[leader_]->sst_ingestions(), GetParam() == 100 ? 1U : 0U);
  const std::vector<BulkChange> changes = Metadata().bulk_changes;
  ASSERT_EQ(changes.size(), 1U);
  EXPECT_EQ(changes[0].kind, BulkChange::Kind::kImport);
  EXPECT_TRUE(changes[0].is_transactional);
  EXPECT_EQ(changes[0].first_ts, mvcc::Timestamp(101));
}

class RawHistoryStarterTest : public TimestampedWritesTest {
 protected:
  void Enable(std::size_t i) {
    starters_[i] =
        std::make_shared<RawHistoryStarter>(store(i), *writes_[i], writes_[i]->executor());
    store(i).Watch(starters_[i]);
    starters_[i]->SetEnabled(true);
    world_.RunFor(Seconds(2));
  }

  std::array<std::shared_ptr<RawHistoryStarter>, kStores> starters_;
};

TEST_F(RawHistoryStarterTest, StartsAnIdleRegionOnce) {
  for (std::size_t i = 0; i < kStores; ++i) Enable(i);
  EXPECT_EQ(Metadata().raw_since, mvcc::Timestamp(101));
  starters_[leader_]->SetEnabled(true);
  MoveLeaderTo((leader_ + 1) % kStores);
  world_.RunFor(Seconds(60));
  EXPECT_THAT(requests_, ElementsAre(1));
  EXPECT_THAT(History(), IsEmpty());
}

TEST_F(RawHistoryStarterTest, NewLeaderStartsARegion) {
  const std::size_t next = (leader_ + 1) % kStores;
  Enable(next);
  EXPECT_THAT(requests_, IsEmpty());
  MoveLeaderTo(next);
  EXPECT_EQ(Metadata().raw_since, mvcc::Timestamp(101));
}

TEST_F(RawHistoryStarterTest, WaitsForTheClusterVersionAndTheTso) {
  is_supported_ = false;
  available_requests_ = 0;
  Enable(leader_);
  EXPECT_THAT(requests_, IsEmpty());
  is_supported_ = true;
  world_.RunFor(Seconds(2));
  EXPECT_TRUE(Metadata().raw_since.IsZero());
  available_requests_ = SIZE_MAX;
  world_.RunFor(Seconds(2));
  EXPECT_EQ(Metadata().raw_since, mvcc::Timestamp(101));
}

}  // namespace
}  // namespace rutile::kv
