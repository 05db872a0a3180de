#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/testing/scripted_feeds.h"
#include "client/testing/with_fake_stores.h"
#include "client/watch/new_watch.h"
#include "codec/api_version.h"
#include "codec/memcomparable.h"

namespace rutile::client {
namespace {

// Region 1 is below "m" and led by store 1. Region 2 has the other keys and is led by store 2.
class WatchTest : public WithFakeStores {
 protected:
  using Row = cdcpb::Event::Row;

  void SetUp() override { feeds_.regions = {Region(1, "", "m", 2), Region(2, "m", "", 2)}; }
  void TearDown() override {
    watch_ = nullptr;
    EXPECT_TRUE(world_.RunUntil([this] { return open_watches_ == 0; }, Seconds(60)));
    for (const auto& stream : feeds_.streams) EXPECT_FALSE(stream->is_open());
  }

  std::string Boundary(const std::string& key) const {
    return key.empty() || !encodes_boundaries_ ? key : codec::EncodeMemcomparable(key);
  }
  metapb::Region Region(std::uint64_t id, const std::string& start, const std::string& end,
                        std::uint64_t version) const {
    metapb::Region region;
    region.set_id(id);
    region.set_start_key(Boundary(start));
    region.set_end_key(Boundary(end));
    region.mutable_region_epoch()->set_version(version);
    for (std::uint64_t i = 0; i < 3; ++i) {
      metapb::Peer& peer = *region.add_peers();
      peer.set_store_id((id - 1 + i) % 3 + 1);
      peer.set_id(10 * id + peer.store_id());
    }
    return region;
  }
  void UseRawV1() {
    encodes_boundaries_ = false;
    SetUp();
  }

  // A row without a value is a deletion.
  static Row MakeRow(cdcpb::Event::LogType type, const std::string& key,
                     const std::optional<std::string>& value, std::uint64_t start,
                     std::uint64_t commit) {
    Row row;
    row.set_type(type);
    row.set_op_type(value ? Row::PUT : Row::DELETE);
    row.set_key(key);
    row.set_value(value.value_or(""));
    row.set_start_ts(start);
    row.set_commit_ts(commit);
    return row;
  }
  static Row Put(const std::string& key, const std::string& value, std::uint64_t commit) {
    return MakeRow(cdcpb::Event::COMMITTED, key, value, commit == 0 ? 0 : commit - 1, commit);
  }
  static cdcpb::Event Bulk(FeedBulkChange::Kind kind, const KeyRange& range, std::uint64_t first,
                           std::uint64_t last) {
    cdcpb::Event event;
    FeedBulkChange& bulk = *event.mutable_bulk_change();
    bulk.set_kind(kind);
    bulk.set_start_key(range.lower);
    bulk.set_end_key(range.upper);
    bulk.set_first_ts(first);
    bulk.set_last_ts(last);
    return event;
  }
  static cdcpb::Error EpochNotMatch(const std::vector<metapb::Region>& current) {
    cdcpb::Error error;
    error.mutable_epoch_not_match()->mutable_current_regions()->Add(current.begin(), current.end());
    return error;
  }
  static cdcpb::Error Refusal(FeedError::Reason reason, std::uint64_t earliest = 0) {
    cdcpb::Error error;
    error.mutable_compatibility();
    error.mutable_extension()->set_reason(reason);
    error.mutable_extension()->set_message("refused by the test");
    error.mutable_extension()->set_earliest_ts(earliest);
    return error;
  }

  void Settle() { world_.RunFor(Milliseconds(30)); }
  ScriptedRegistration Feed(std::uint64_t region) {
    Settle();
    ScriptedRegistration latest = feeds_.Latest(region);
    RUTILE_CHECK(latest.stream != nullptr, "the region has no registration");
    return latest;
  }
  void Start(WatchOptions options) {
    ++open_watches_;
    watch_ = NewWatch(std::move(options), {.cluster = cluster_,
                                           .connect = feeds_.Connector(),
                                           .open_stream = feeds_.Opener(),
                                           .clock = clock_,
                                           .random = random_,
                                           .executor = executor_,
                                           .on_closed = [this] { --open_watches_; }});
    Settle();
  }
  // Starts a watch from timestamp 100, and takes its first batch.
  void Establish(WatchOptions options = {}) {
    options.since = 100;
    Start(std::move(options));
    for (const metapb::Region& region : feeds_.regions) Feed(region.id()).Initialize();
    ASSERT_EQ(Next(), "resolved 100");
  }
  void ResolveAll(std::uint64_t ts) {
    for (const metapb::Region& region : feeds_.regions) Feed(region.id()).Resolve(ts);
    Settle();
  }
  void StartLive(bool initial, std::size_t max_buffer_bytes = std::size_t{1} << 20) {
    UseRawV1();
    Start({.is_raw = true, .initial = initial, .max_buffer_bytes = max_buffer_bytes});
    Feed(1).Send(Refusal(FeedError::NO_RAW_HISTORY));
    ASSERT_TRUE(Feed(1).request.extension().live());
  }

  // Describes the next batch, or returns "nothing" if none comes in time.
  std::string Next(Duration wait = Milliseconds(30)) {
    Settle();
    if (!std::exchange(is_pending_, true)) {
      result_.reset();
      watch_->Next([this](Result<WatchBatch> result) { result_ = std::move(result); });
    }
    if (!world_.RunUntil([this] { return result_.has_value(); }, wait)) return "nothing";
    is_pending_ = false;
    if (!result_->ok()) return "error";
    std::string text = batch().is_initial ? "initial " : "";
    for (const Change& change : batch().changes) text += Describe(change) + " ";
    return text + "resolved " + std::to_string(batch().resolved_ts);
  }
  // Skips the empty batches that come as time passes.
  std::string NextChanges() {
    for (int i = 0; i < 3; ++i) {
      std::string text = Next();
      if (!text.starts_with("resolved")) return text;
    }
    return "only empty batches";
  }
  static std::string Describe(const Change& change) {
    const std::string at = "@" + std::to_string(change.commit_ts);
    const std::string range = "[" + change.key + "," + change.end_key + ")";
    switch (change.kind) {
      case Change::Kind::kPut: return change.key + "=" + change.value.substr(0, 4) + at;
      case Change::Kind::kDelete: return "-" + change.key + at;
      case Change::Kind::kDeleteRange: return "-" + range + at;
      case Change::Kind::kGap: return "gap" + range + at + ".." + std::to_string(change.last_ts);
    }
    return {};
  }
  const WatchBatch& batch() const { return result_->value(); }
  Code ErrorCode() { return NextChanges() == "error" ? result_->status().code() : Code::kOk; }
  std::size_t CountExpedites(std::uint64_t region) {
    return static_cast<std::size_t>(std::ranges::count_if(
        Feed(region).stream->requests, [](const auto& one) { return one.extension().expedite(); }));
  }

  ScriptedFeeds feeds_{stores_};
  TxnClientOptions cluster_ = {.endpoints = {"s1"}};
  bool encodes_boundaries_ = true;
  int open_watches_ = 0;
  bool is_pending_ = false;
  std::optional<Result<WatchBatch>> result_;
  std::unique_ptr<Watch> watch_;
};

TEST_F(WatchTest, FirstBatchWaitsForAllRegions) {
  Start({.range = {"c", "x"}});
  const cdcpb::ChangeDataRequest request = Feed(1).request;
  EXPECT_EQ(request.header().cluster_id(), StrictPlacement::kCluster);
  EXPECT_EQ(request.start_key(), Boundary("c"));
  EXPECT_EQ(request.end_key(), Boundary("m"));
  EXPECT_EQ(request.checkpoint_ts(), stores_.Now() - 1);
  Feed(1).Initialize();
  EXPECT_EQ(Next(Seconds(3)), "nothing");
  Feed(2).Initialize();
  EXPECT_EQ(Next(), "resolved " + std::to_string(request.checkpoint_ts()));
  EXPECT_EQ(Next(Seconds(2)), "resolved " + std::to_string(request.checkpoint_ts()));
}

TEST_F(WatchTest, TransactionsAreWholeAndInCommitOrder) {
  Establish();
  Feed(2).Send(Put("z", "2", 120));
  Feed(2).Send(Put("n", "1", 110));
  Feed(2).Resolve(130);
  EXPECT_EQ(Next(), "nothing");
  Feed(1).Send(MakeRow(cdcpb::Event::COMMITTED, "a", std::nullopt, 119, 120));
  Feed(1).Send(Put("b", "3", 126));
  Feed(1).Resolve(125);
  EXPECT_EQ(Next(), "n=1@110 -a@120 z=2@120 resolved 125");
}

TEST_F(WatchTest, EmptyOldValueDiffersFromNone) {
  Establish({.old_values = true});
  EXPECT_FALSE(Feed(1).request.extension().omit_old_values());
  Row row = Put("a", "1", 110);
  row.mutable_extension()->set_has_old_value(true);
  Feed(1).Send(row);
  Feed(1).Send(Put("b", "1", 110));
  ResolveAll(110);
  ASSERT_EQ(NextChanges(), "a=1@110 b=1@110 resolved 110");
  EXPECT_EQ(batch().changes[0].old_value, "");
  EXPECT_EQ(batch().changes[1].old_value, std::nullopt);
}

TEST_F(WatchTest, SplitContinuesFromTheResolvedTimestampWithoutDuplicates) {
  Establish();
  Feed(1).Resolve(105);
  Feed(1).Send(Put("a", "1", 110));
  // Placement learns of the split late.
  Feed(1).Send(EpochNotMatch({Region(1, "g", "m", 3)}));
  Settle();
  feeds_.regions = {Region(3, "", "g", 3), Region(1, "g", "m", 3), Region(2, "m", "", 2)};
  world_.RunFor(Seconds(1));
  EXPECT_EQ(Feed(1).request.start_key(), Boundary("g"));
  EXPECT_EQ(Feed(3).request.checkpoint_ts(), 105u);
  Feed(3).Send(Put("a", "1", 110));
  Feed(3).Initialize();
  Feed(1).Initialize();
  ResolveAll(120);
  EXPECT_EQ(NextChanges(), "a=1@110 resolved 120");
}

TEST_F(WatchTest, MergeContinuesFromTheLowerResolvedTimestamp) {
  Establish();
  const ScriptedRegistration source = Feed(2);
  source.Resolve(110);
  Feed(1).Send(Put("a", "1", 120));
  Feed(1).Resolve(130);
  feeds_.regions = {Region(1, "", "", 4)};
  Feed(1).Send(EpochNotMatch(feeds_.regions));
  EXPECT_EQ(Feed(1).request.checkpoint_ts(), 110u);
  EXPECT_EQ(Feed(1).request.end_key(), "");
  EXPECT_TRUE(source.is_deregistered());
  source.Resolve(200);
  Feed(1).Send(Put("a", "1", 120));
  Feed(1).Send(Put("z", "1", 115));
  Feed(1).Initialize();
  ResolveAll(140);
  EXPECT_EQ(NextChanges(), "z=1@115 a=1@120 resolved 140");
}

TEST_F(WatchTest, LostStreamMovesToAnotherReplica) {
  Establish();
  Feed(1).Resolve(105);
  Feed(1).stream->Finish(ConnectionLost());
  EXPECT_EQ(Feed(1).stream->address, "s2");
  EXPECT_EQ(Feed(1).request.checkpoint_ts(), 105u);
  cdcpb::Error error;
  error.mutable_not_leader()->mutable_leader()->set_id(11);
  Feed(1).Send(error);
  EXPECT_EQ(Feed(1).stream->address, "s1");
}

TEST_F(WatchTest, ResolvedTimestampCountsOnlyAfterInitialization) {
  Establish();
  cdcpb::Error error;
  error.mutable_congested();
  Feed(1).Send(error);
  ResolveAll(150);  // For region 1, it may belong to the earlier registration.
  EXPECT_EQ(Next(Seconds(2)), "resolved 100");
}

TEST_F(WatchTest, FailsAfterMaxOutage) {
  Establish({.max_outage = Seconds(30)});
  feeds_.regions.pop_back();
  cdcpb::Error error;
  error.mutable_region_not_found();
  Feed(2).Send(error);
  world_.RunFor(Seconds(29));
  EXPECT_EQ(Next(), "resolved 100");
  world_.RunFor(Seconds(2));
  EXPECT_EQ(ErrorCode(), Code::kUnavailable);
  EXPECT_NE(result_->status().message().find("'m'"), std::string::npos);
}

TEST_F(WatchTest, CommitBelowAResolvedTimestampIsAnError) {
  Establish();
  Feed(1).Resolve(120);
  Feed(1).Send(Put("a", "1", 100));  // This one is not above the checkpoint, so it is dropped.
  EXPECT_EQ(ErrorCode(), Code::kOk);
  Feed(1).Send(Put("a", "1", 110));
  EXPECT_EQ(ErrorCode(), Code::kInternal);
}

TEST_F(WatchTest, ExpeditesOnlyWhileAChangeWaits) {
  Establish();
  ResolveAll(105);
  EXPECT_EQ(CountExpedites(2), 0u);
  Feed(1).Send(Put("a", "1", 110));
  Feed(1).Send(Put("b", "1", 110));
  EXPECT_EQ(CountExpedites(2), 1u);
  ResolveAll(110);
  const std::size_t sent = CountExpedites(2);
  world_.RunFor(Seconds(1));
  EXPECT_EQ(CountExpedites(2), sent);
}

TEST_F(WatchTest, WithoutATemporaryFileALargeBacklogIsReadInPasses) {
  constexpr std::uint64_t kLast = 140;
  const std::string value(1000, 'v');
  Establish({.max_buffer_bytes = 20'000});
  std::vector<std::string> delivered;
  std::uint64_t resolved = 100;
  int passes = 0;
  for (; resolved < kLast && passes < 20; ++passes) {
    // Each region sends its whole backlog, newest first, before the next one begins.
    for (const std::uint64_t region : {1u, 2u}) {
      const ScriptedRegistration feed = Feed(region);
      ASSERT_EQ(feed.request.checkpoint_ts(), resolved);
      for (std::uint64_t ts = kLast; ts > resolved; --ts) {
        feed.Send(Put(region == 1 ? "a" : "z", value, ts));
      }
      if (passes > 0) feed.Initialize();
      feed.Resolve(kLast);
    }
    ASSERT_NE(NextChanges(), "nothing");
    EXPECT_LE(batch().changes.size(), 20u);
    for (const Change& change : batch().changes) delivered.push_back(Describe(change));
    resolved = batch().resolved_ts;
  }
  std::vector<std::string> expected;
  for (std::uint64_t ts = 101; ts <= kLast; ++ts) {
    for (const char* key : {"a", "z"}) expected.push_back(key + ("=vvvv@" + std::to_string(ts)));
  }
  EXPECT_EQ(delivered, expected);
  EXPECT_GT(passes, 3);
}

TEST_F(WatchTest, SlowConsumerEndsTheRegistrationsUntilItCatchesUp) {
  Establish({.max_buffer_bytes = 4000});
  for (std::uint64_t ts = 101; ts <= 104; ++ts) {
    Feed(1).Send(Put("a", std::string(1000, 'v'), ts));
    ResolveAll(ts);
  }
  world_.RunFor(Seconds(5));
  EXPECT_TRUE(Feed(1).is_deregistered());
  EXPECT_TRUE(Feed(2).is_deregistered());
  EXPECT_EQ(Next(), "a=vvvv@101 resolved 101");
  EXPECT_FALSE(Feed(2).is_deregistered());
  EXPECT_EQ(Feed(2).request.checkpoint_ts(), 101u);
}

TEST_F(WatchTest, TransactionLargerThanTheBufferIsAnError) {
  Establish({.max_buffer_bytes = 2000});
  for (const char* key : {"a", "b"}) Feed(1).Send(Put(key, std::string(1000, 'v'), 110));
  EXPECT_EQ(ErrorCode(), Code::kResourceExhausted);
}

TEST_F(WatchTest, LargeBatchEndsBetweenTransactions) {
  Establish();
  for (const char* key : {"a", "b", "c"}) Feed(1).Send(Put(key, std::string(3 << 20, 'v'), 110));
  Feed(1).Send(Put("a", "1", 115));
  ResolveAll(120);
  EXPECT_EQ(Next(), "a=vvvv@110 b=vvvv@110 c=vvvv@110 resolved 110");
  EXPECT_EQ(Next(), "a=1@115 resolved 120");
}

TEST_F(WatchTest, BulkChangesAreSortedWithTheRows) {
  Establish();
  Feed(1).Resolve(105);
  Feed(1).Send(Put("a", "1", 120));
  Feed(1).Send(Bulk(FeedBulkChange::DELETE_RANGE, {"a", "x"}, 110, 110));
  Feed(1).Send(Bulk(FeedBulkChange::IMPORT, {"c", "d"}, 103, 140));
  Feed(2).Send(Bulk(FeedBulkChange::DELETE_RANGE, {"n", ""}, 121, 122));
  ResolveAll(130);
  EXPECT_EQ(NextChanges(), "gap[c,d)@106..140 -[a,m)@110 a=1@120 gap[n,)@121..122 resolved 130");
}

TEST_F(WatchTest, ARangeDeletionThatAScanFindsSaysFromWhereCommitsMayBeMissing) {
  Establish();
  ResolveAll(104);
  Feed(1).Send(EpochNotMatch(feeds_.regions));
  world_.RunFor(Seconds(1));
  ASSERT_EQ(Feed(1).request.checkpoint_ts(), 104u);
  Feed(1).Send(Bulk(FeedBulkChange::DELETE_RANGE, {"a", "b"}, 110, 110));
  Feed(1).Initialize();
  Feed(1).Send(Bulk(FeedBulkChange::DELETE_RANGE, {"c", "d"}, 120, 120));
  ResolveAll(130);
  ASSERT_EQ(NextChanges(), "gap[a,b)@105..110 -[a,b)@110 -[c,d)@120 resolved 130");
  EXPECT_TRUE(batch().changes[0].precedes_deletion);
  EXPECT_EQ(batch().changes[1].start_ts, 105u);
  EXPECT_EQ(batch().changes[2].start_ts, 120u);
}

TEST_F(WatchTest, CombinedDeletionsThatAScanFindsAreAGapFromItsCheckpoint) {
  Start({.since = 100});
  Feed(1).Send(Bulk(FeedBulkChange::UNKNOWN, {"a", "b"}, 110, 115));
  Feed(1).Send(Bulk(FeedBulkChange::IMPORT, {"c", "d"}, 120, 121));
  Feed(2).Send(Put("z", "1", 105));
  for (const std::uint64_t region : {1u, 2u}) Feed(region).Initialize();
  ResolveAll(130);
  ASSERT_EQ(NextChanges(), "gap[a,b)@101..115 z=1@105 gap[c,d)@120..121 resolved 130");
  EXPECT_FALSE(batch().changes[0].precedes_deletion);
}

TEST_F(WatchTest, BulkOnlyNeedsNoMemoryForRows) {
  Establish({.bulk_only = true, .max_buffer_bytes = 2000});
  Feed(1).Send(Put("a", std::string(10'000, 'v'), 105));
  Feed(1).Send(Bulk(FeedBulkChange::IMPORT, {"c", "d"}, 110, 112));
  ResolveAll(130);
  EXPECT_EQ(NextChanges(), "gap[c,d)@110..112 resolved 130");
}

TEST_F(WatchTest, InitialStateIsReadAsItIsConsumedAndPrecedesChanges) {
  stores_.data = {{"a", "1"}, {"n", "2"}};
  Start({.since = 100, .initial = true});
  for (const std::uint64_t region : {1u, 2u}) Feed(region).Initialize();
  Feed(1).Send(Put("a", "3", 110));
  ResolveAll(120);
  EXPECT_EQ(Last<kvrpcpb::ScanRequest>("KvScan").start_key(), "");
  EXPECT_EQ(Last<kvrpcpb::ScanRequest>("KvScan").version(), 100u);
  EXPECT_EQ(Next(), "initial a=1@0 resolved 0");
  EXPECT_EQ(Next(), "initial n=2@0 resolved 0");
  EXPECT_EQ(Next(), "resolved 100");
  EXPECT_EQ(Next(), "a=3@110 resolved 120");
}

TEST_F(WatchTest, InitialStateHasAGapWhereALaterDeletionHasDestroyedIt) {
  stores_.data = {{"a", "1"}};
  Start({.since = 100, .initial = true});
  Feed(1).Send(Bulk(FeedBulkChange::DELETE_RANGE, {"c", "d"}, 110, 110));
  for (const std::uint64_t region : {1u, 2u}) Feed(region).Initialize();
  EXPECT_EQ(Next(), "initial gap[c,d)@0..110 resolved 0");
  EXPECT_EQ(Next(), "initial a=1@0 resolved 0");
  EXPECT_EQ(Next(), "resolved 100");
}

TEST_F(WatchTest, GcBarrierFollowsTheConsumerAndIsRemoved) {
  Establish();
  ASSERT_EQ(stores_.services.size(), 1u);
  Feed(1).Send(Put("a", "1", 110));
  ResolveAll(120);
  ASSERT_EQ(NextChanges(), "a=1@110 resolved 120");
  world_.RunFor(Seconds(11));
  EXPECT_EQ(stores_.services.begin()->second, 100u);
  Next();
  world_.RunFor(Seconds(11));
  EXPECT_EQ(stores_.services.begin()->second, 120u);
  using Request = pdpb::UpdateServiceGCSafePointRequest;
  EXPECT_EQ(Last<Request>("UpdateServiceGCSafePoint").ttl(), 600);
  watch_ = nullptr;
  Settle();
  EXPECT_EQ(Last<Request>("UpdateServiceGCSafePoint").ttl(), 0);
}

TEST_F(WatchTest, DoesNotStartIfGcHasRefusedItsBarrier) {
  stores_.txn_safe_point = 101;
  Start({.since = 100});
  EXPECT_EQ(ErrorCode(), Code::kOutOfRange);
  EXPECT_TRUE(feeds_.streams.empty());
}

TEST_F(WatchTest, RunsWithoutThePermissionForAGcBarrier) {
  stores_.replies["UpdateServiceGCSafePoint"] = {
      Status(Code::kFailedPrecondition, Reason::kAccessDenied, "access denied")};
  Establish();
  world_.RunFor(Seconds(30));
  EXPECT_EQ(Next(), "resolved 100");
  EXPECT_TRUE(stores_.services.empty());
}

TEST_F(WatchTest, RejectsWhatCannotBeWatched) {
  stores_.safe_point = 101;
  Start({.since = 100});
  EXPECT_EQ(ErrorCode(), Code::kOutOfRange);
  Start({.since = stores_.Now() + 1000});
  EXPECT_EQ(ErrorCode(), Code::kInvalidArgument);
  Start({.range = {"b", "a"}});
  EXPECT_EQ(ErrorCode(), Code::kInvalidArgument);
  EXPECT_TRUE(feeds_.streams.empty());
  Start({.since = 101});
  Feed(2).Send(Refusal(FeedError::BELOW_SAFE_POINT));
  EXPECT_EQ(ErrorCode(), Code::kOutOfRange);
  Start({});
  Feed(2).Send(Refusal(FeedError::OTHER));
  EXPECT_EQ(ErrorCode(), Code::kFailedPrecondition);
  EXPECT_EQ(result_->status().message(), "refused by the test");
}

TEST_F(WatchTest, ClusterWithoutFeedsIsUnimplemented) {
  Start({});
  for (int i = 0; i < 100; ++i) Feed(1).stream->Finish(Status(Code::kUnimplemented, "no method"));
  EXPECT_EQ(ErrorCode(), Code::kUnimplemented);
  Start({});
  cdcpb::Error error;
  error.mutable_server_is_busy()->set_reason("change feeds need cluster version 6");
  for (int i = 0; i < 100; ++i) Feed(1).Send(error);
  EXPECT_EQ(ErrorCode(), Code::kUnimplemented);
}

TEST_F(WatchTest, DestructionFailsThePendingCall) {
  Establish();
  ASSERT_EQ(Next(), "nothing");
  watch_ = nullptr;
  EXPECT_EQ(ErrorCode(), Code::kUnavailable);
}

TEST_F(WatchTest, ResolvesLocksOnlyInStalledSpans) {
  stores_.locks = {{"a", LockOf("a", 101, 1)}, {"z", LockOf("z", 102, 1)}};
  stores_.clock_ms = 10'000;
  Establish();
  for (std::uint64_t ts = 101; ts <= 106; ++ts) {
    Feed(1).Resolve(ts);
    world_.RunFor(Milliseconds(500));
  }
  EXPECT_TRUE(stores_.locks.contains("a"));
  EXPECT_FALSE(stores_.locks.contains("z"));
  EXPECT_LT(Last<kvrpcpb::ScanLockRequest>("KvScanLock").max_version(), stores_.Now());
}

TEST_F(WatchTest, ResolvesLocksOutsideItsRangeOnTikv) {
  feeds_.is_tikv = true;
  feeds_.regions.pop_back();
  stores_.locks = {{"a", LockOf("a", 101, 1)}, {"k", LockOf("k", 102, 1)}};
  stores_.clock_ms = 10'000;
  Establish({.range = {"c", "d"}});
  world_.RunFor(Seconds(3));
  EXPECT_TRUE(stores_.locks.empty());
}

TEST_F(WatchTest, FailsIfTheClusterHasAnotherApiVersion) {
  feeds_.regions = {Region(1, "", "", 1)};
  for (const codec::ApiVersion api : {codec::ApiVersion::kV1, codec::ApiVersion::kV2}) {
    cluster_.api = api;
    feeds_.is_api_v2 = api == codec::ApiVersion::kV1;
    Start({});
    EXPECT_EQ(ErrorCode(), Code::kInvalidArgument);
  }
}

TEST_F(WatchTest, KeyspacePrefixIsAddedAndRemoved) {
  feeds_.is_api_v2 = true;
  cluster_.api = codec::ApiVersion::kV2;
  cluster_.keyspace = 7;
  const std::string prefix = codec::KeyspacePrefix(codec::KeyMode::kTransactional, 7);
  const std::string end = codec::KeyspaceEnd(codec::KeyMode::kTransactional, 7);
  feeds_.regions = {Region(1, "", "", 1)};
  Establish();
  EXPECT_EQ(Feed(1).request.start_key(), Boundary(prefix));
  EXPECT_EQ(Feed(1).request.end_key(), Boundary(end));
  Feed(1).Send(Put(prefix + "a", "1", 110));
  Feed(1).Send(Put(end + "a", "2", 110));
  Feed(1).Send(Bulk(FeedBulkChange::DELETE_RANGE, {prefix + "b", ""}, 111, 111));
  ResolveAll(120);
  EXPECT_EQ(NextChanges(), "a=1@110 -[b,)@111 resolved 120");

  Establish({.spans_keyspaces = true});
  EXPECT_EQ(Feed(1).request.end_key(), Boundary(codec::ModeEnd(codec::KeyMode::kTransactional)));
  Feed(1).Send(Put(end + "a", "2", 110));
  ResolveAll(120);
  EXPECT_EQ(NextChanges(), end + "a=2@110 resolved 120");
}

TEST_F(WatchTest, MatchesThePrewritesAndCommitsOfTikv) {
  using cdcpb::Event;
  feeds_.is_tikv = true;
  Start({.since = 100});
  const ScriptedRegistration feed = Feed(1);
  // These overtake the incremental scan.
  feed.Send(MakeRow(Event::COMMIT, "a", "", 101, 110));
  feed.Send(MakeRow(Event::ROLLBACK, "b", "", 102, 0));
  feed.Send(MakeRow(Event::COMMIT, "c", "", 110, 111));
  feed.Send(MakeRow(Event::PREWRITE, "a", "1", 101, 0));
  feed.Send(MakeRow(Event::PREWRITE, "b", "2", 102, 0));
  feed.Send(Put("c", "3", 111));
  feed.Initialize();
  Feed(2).Initialize();
  feed.Send(MakeRow(Event::PREWRITE, "d", "4", 103, 0));
  feed.Send(MakeRow(Event::PREWRITE, "d", "", 103, 0));  // A heartbeat causes this one.
  feed.Send(MakeRow(Event::COMMIT, "d", "", 103, 112));
  for (const std::uint64_t generation : {2u, 1u}) {
    Row row = MakeRow(Event::PREWRITE, "e", "g" + std::to_string(generation), 104, 0);
    row.set_generation(generation);
    feed.Send(row);
  }
  feed.Send(MakeRow(Event::COMMIT, "e", "", 104, 113));
  feed.Send(MakeRow(Event::ROLLBACK, "f", "", 105, 0));
  ResolveAll(120);
  EXPECT_EQ(NextChanges(), "a=1@110 c=3@111 d=4@112 e=g2@113 resolved 120");
  EXPECT_EQ(CountExpedites(1) + CountExpedites(2), 0u);

  feed.Send(MakeRow(Event::COMMIT, "b", "", 102, 125));  // Its prewrite has been rolled back.
  EXPECT_EQ(Feed(1).request.checkpoint_ts(), 120u);
  EXPECT_TRUE(feed.is_deregistered());
}

TEST_F(WatchTest, OpensNoFeedThatCouldCrashATikvOrLoseItsCommits) {
  feeds_.is_tikv = true;
  feeds_.raw_get_error = "";  // The store accepts API V1.
  for (const WatchOptions& options :
       {WatchOptions{.range = {"a", "b"}}, WatchOptions{.assumes_no_raw_writes = true},
        WatchOptions{.range = {"q", "r\1"}, .assumes_no_raw_writes = true},
        WatchOptions{.range = {"room", "roon"}, .assumes_no_raw_writes = true},
        WatchOptions{.range = {"a", "b"}, .is_raw = true, .assumes_no_raw_writes = true}}) {
    Start(options);
    EXPECT_EQ(ErrorCode(), Code::kFailedPrecondition);
  }
  // PD has keyspaces even if its stores use API V1.
  cluster_.api = codec::ApiVersion::kV2;
  Start({});
  EXPECT_EQ(ErrorCode(), Code::kFailedPrecondition);
  EXPECT_TRUE(feeds_.streams.empty());

  cluster_.api = codec::ApiVersion::kV1;
  Establish({.range = {"", "r"}, .assumes_no_raw_writes = true});
}

TEST_F(WatchTest, FallsBackToEventFeedOnAnOlderTikv) {
  feeds_.is_tikv = true;
  feeds_.regions = {Region(1, "", "", 1)};
  Start({.since = 100});
  Feed(1).stream->Finish(Status(Code::kUnimplemented, "no method"));
  EXPECT_EQ(Feed(1).stream->method, "/cdcpb.ChangeData/EventFeed");
  Feed(1).Initialize();
  EXPECT_EQ(Next(), "resolved 100");
}

TEST_F(WatchTest, RawInitialStateContinuesAfterItsLastKey) {
  UseRawV1();
  Start({.is_raw = true, .since = 100, .initial = true});
  EXPECT_EQ(Feed(1).request.kv_api(), cdcpb::ChangeDataRequest::RawKV);
  EXPECT_EQ(feeds_.Latest(2).stream, nullptr);
  Feed(1).Send(Put("a", "1", 0));
  Feed(1).stream->Finish(ConnectionLost());
  EXPECT_EQ(Feed(1).request.extension().initial_from(), std::string("a\0", 2));
  Feed(1).Send(Put("b", "2", 0));
  Feed(1).Send(Put("a", "3", 110));
  Feed(1).Initialize();
  Feed(2).Send(Put("n", "4", 0));
  Feed(2).Initialize();
  ResolveAll(120);
  EXPECT_EQ(Next(), "initial a=1@0 b=2@0 n=4@0 resolved 0");
  EXPECT_EQ(Next(), "resolved 100");
  EXPECT_EQ(Next(), "a=3@110 resolved 120");
  Feed(1).stream->Finish(ConnectionLost());
  EXPECT_FALSE(Feed(1).request.extension().initial());
}

TEST_F(WatchTest, RawWatchThatNeedsHistoryFailsWithoutIt) {
  UseRawV1();
  for (const WatchOptions& options : {WatchOptions{.is_raw = true, .since = 100},
                                      WatchOptions{.is_raw = true, .needs_timestamps = true}}) {
    Start(options);
    Feed(1).Send(Refusal(FeedError::NO_RAW_HISTORY));
    EXPECT_EQ(ErrorCode(), Code::kFailedPrecondition);
  }
}

TEST_F(WatchTest, RawWatchFromNowStartsWhereTheHistoryBegins) {
  UseRawV1();
  Start({.is_raw = true});
  const std::uint64_t earliest = stores_.Now();
  Feed(2).Send(Refusal(FeedError::NO_RAW_HISTORY, earliest));
  for (const std::uint64_t region : {1u, 2u}) Feed(region).Initialize();
  EXPECT_EQ(Next(), "resolved " + std::to_string(earliest));
}

TEST_F(WatchTest, RawWatchOfTikvAnnouncesItsStartOnlyOnceThatIsResolved) {
  UseRawV1();
  feeds_.is_tikv = true;
  Start({.is_raw = true});
  const std::uint64_t start = Feed(1).request.checkpoint_ts();
  for (const std::uint64_t region : {1u, 2u}) Feed(region).Initialize();
  ResolveAll(start - 1);
  EXPECT_EQ(Next(), "nothing");
  ResolveAll(start + 1);
  EXPECT_EQ(Next(), "resolved " + std::to_string(start));
}

TEST_F(WatchTest, LiveWatchReportsAGapOnceItHasTheRangeAgain) {
  StartLive(/*initial=*/false);
  Feed(1).Initialize();
  Feed(1).Send(Put("a", "0", 0));
  EXPECT_EQ(Next(), "nothing");
  Feed(2).Initialize();
  EXPECT_EQ(Next(), "resolved 0");
  Feed(1).Send(Put("b", "1", 0));
  Feed(1).Send(Bulk(FeedBulkChange::DELETE_RANGE, {"a", "c"}, 0, 0));
  EXPECT_EQ(Next(), "b=1@0 -[a,c)@0 resolved 0");
  // The regions have merged, which does not end the registration of the other one.
  feeds_.regions = {Region(2, "", "", 4)};
  const ScriptedRegistration other = Feed(2);
  cdcpb::Error error;
  error.mutable_region_not_found();
  Feed(1).Send(error);
  EXPECT_EQ(Next(Seconds(3)), "nothing");
  EXPECT_EQ(Feed(2).request.end_key(), "m");
  EXPECT_FALSE(other.is_deregistered());
  Feed(2).Initialize();
  EXPECT_EQ(Next(), "gap[,m)@0..0 resolved 0");
  EXPECT_EQ(Next(Seconds(2)), "resolved 0");
}

TEST_F(WatchTest, LiveWatchStopsReadingUntilTheConsumerContinues) {
  constexpr std::size_t kPairs = 20;
  StartLive(/*initial=*/true);
  const ScriptedRegistration feed = Feed(1);
  for (std::size_t i = 0; i < kPairs; ++i) {
    feed.Send(Put("a" + std::to_string(10 + i), std::string(512 << 10, 'v'), 0));
  }
  world_.RunFor(Seconds(5));
  EXPECT_GE(feed.stream->unread.size(), kPairs - 6);
  std::size_t delivered = 0;
  while (Next().starts_with("initial")) delivered += batch().changes.size();
  EXPECT_EQ(delivered, kPairs);
}

}  // namespace
}  // namespace rutile::client
