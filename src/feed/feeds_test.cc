#include "feed/feeds.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "codec/memcomparable.h"
#include "feed/read_ahead.h"
#include "kv/changes/change_tap.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/testing/txn_stores.h"

namespace rutile::feed {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// What one registration has received.
struct Received {
  template <class Reason>
  const Reason* EndedWith() const {
    return end ? std::get_if<Reason>(&*end) : nullptr;
  }
  template <class Error>
  const Error* RegionError() const {
    return std::get_if<Error>(EndedWith<store::RegionError>());
  }

  std::vector<std::string> rows = {};  // Each is "key: old value > value".
  bool is_initialized = false;
  mvcc::Timestamp resolved_ts = {};
  std::optional<EndReason> end = {};
};

// Sorts the events of a consumer by request id, and checks their order.
struct RecordingSink final : Sink {
  void Deliver(std::vector<Event> events) override {
    for (const Event& event : events) std::visit([this](const auto& one) { Add(one); }, event);
    if (!is_stalled) feeds->OnDrained(id);
  }
  void Disconnect(std::vector<Event> events, Status reason) override {
    Deliver(std::move(events));
    status = std::move(reason);
  }

  Received& Active(std::uint64_t request) {
    EXPECT_FALSE(received[request].end);
    return received[request];
  }
  void Add(const Rows& rows) {
    Received& to = Active(rows.id.request);
    for (const Row& row : rows.rows) {
      EXPECT_GT(row.commit_ts, to.resolved_ts);
      to.rows.push_back(row.key.substr(8) + ": " + row.old_value.value_or("-") + " > " +
                        row.value.value_or("-"));
    }
  }
  void Add(const Resolved& resolved) {
    Received& to = Active(resolved.request);
    EXPECT_TRUE(to.is_initialized);
    EXPECT_LE(std::exchange(to.resolved_ts, resolved.ts), resolved.ts);
  }
  void Add(const Bulk& bulk) { Active(bulk.id.request).rows.emplace_back("bulk"); }
  void Add(const Initialized& event) { Active(event.id.request).is_initialized = true; }
  void Add(const Ended& ended) { Active(ended.id.request).end = ended.reason; }

  Feeds* feeds = nullptr;
  ConsumerId id = {};
  bool is_stalled = false;
  std::map<std::uint64_t, Received> received = {};
  Status status = {};
};

// Three simulated stores with one region, and one consumer.
class FeedsTest : public kv::testing::TxnStores {
 protected:
  static constexpr std::size_t kMemoryBytes = 64 << 10;
  static constexpr std::size_t kTrackedLocks = 4;

  void SetUp() override {
    for (Process& process : processes_) process.taps = std::make_shared<kv::ChangeTaps>(1 << 20);
    TxnStores::SetUp();
    if (IsSkipped()) return;
    for (std::size_t i = 0; i < kStores; ++i) StartFeeds(i);
    ConnectTo(leader_);
    begin_ = Now();
  }
  void StartFeeds(std::size_t i) {
    Executor& executor = processes_[i].machine->NewExecutor("feeds");
    writes_.push_back(std::make_unique<kv::TimestampedWrites>(
        kv::TimestampedWrites::Options(),
        kv::TimestampedWrites::Deps{
            .store = store(i), .executor = executor, .timestamps = {}, .is_supported = {}}));
    const auto timestamps = [this](kv::TimestampDone done) {
      has_oracle_ ? done(Now()) : done(Status(Code::kUnavailable, "the TSO is away"));
    };
    feeds_.push_back(
        std::make_unique<Feeds>(Options{.memory_bytes = kMemoryBytes,
                                        .stall_timeout = Seconds(30),
                                        .max_tracked_locks = kTrackedLocks},
                                Feeds::Deps{.store = store(i),
                                            .engine = *processes_[i].engine,
                                            .taps = *processes_[i].taps,
                                            .concurrency = kv_[i]->concurrency(),
                                            .statuses = kv_[i]->statuses(),
                                            .timestamped_writes = *writes_[i],
                                            .executor = executor,
                                            .logger = logger_,
                                            .timestamps = timestamps,
                                            .safe_point = [this] { return safe_point_; },
                                            .is_supported = [] { return true; },
                                            .keeps_raw_history = [] { return false; },
                                            .now_seconds = [] { return std::uint64_t{0}; },
                                            .reads = &reads_}));
  }
  void ConnectTo(std::size_t i) {
    sink_ = std::make_shared<RecordingSink>();
    sink_->feeds = feeds_[i].get();
    sink_->id = feeds_[i]->Connect("test", sink_);
  }

  // Registers from `begin_`, and waits for the scan.
  const Received& Register(Request request = {.version = 1}) {
    request.id = {.request = sink_->received.size() + 1, .region = kRegion};
    request.checkpoint = begin_;
    const Received& received = sink_->received[request.id.request];
    sink_->feeds->Register(sink_->id, std::move(request));
    world_.RunFor(Milliseconds(200));
    return received;
  }
  const Received& Register(const std::string& lower, const std::string& upper) {
    return Register({.version = 1,
                     .range = {codec::EncodeMemcomparable(Key(lower)),
                               codec::EncodeMemcomparable(Key(upper))}});
  }
  bool CatchesUp(const Received& received) {
    const mvcc::Timestamp now = Now();
    return world_.RunUntil([&] { return received.resolved_ts >= now; }, Seconds(10));
  }

  // Prewrites `count` keys with `prefix`.
  txn::CommitRequest Lock(const std::string& prefix, std::size_t count, mvcc::Timestamp start_ts) {
    txn::CommitRequest txn{.start_ts = start_ts};
    for (std::size_t i = 0; i < count; ++i)
      txn.keys.push_back(Key(prefix + std::to_string(10 + i)));
    EXPECT_THAT(Must(Await(&kv::TxnKv::Prewrite, Puts(txn.keys, "v", start_ts))).outcome.errors,
                IsEmpty());
    return txn;
  }
  void Commit(txn::CommitRequest txn, mvcc::Timestamp commit_ts) {
    txn.commit_ts = commit_ts;
    EXPECT_THAT(Must(Await(&kv::TxnKv::Commit, std::move(txn))).errors, IsEmpty());
  }
  // Writes 32 rows with the prefix "a", which take twice the memory limit.
  void WriteBurst() {
    for (int i = 0; i < 32; ++i) {
      Write({Key("a" + std::to_string(i))}, std::string(kMemoryBytes / 16, 'v'));
      world_.RunFor(Milliseconds(50));
    }
  }
  void ResumeReading() {
    sink_->is_stalled = false;
    sink_->feeds->OnDrained(sink_->id);
  }

  // Counts its tasks and runs none, so the feeds cannot depend on them.
  struct StalledPool final : TaskPool {
    void Post(Task /*task*/) override { ++tasks; }
    void PostAfter(Duration /*delay*/, Task /*task*/) override { ++tasks; }
    int tasks = 0;
  };

  StalledPool reads_;
  std::vector<std::unique_ptr<kv::TimestampedWrites>> writes_;
  std::vector<std::unique_ptr<Feeds>> feeds_;
  std::shared_ptr<RecordingSink> sink_;
  mvcc::Timestamp begin_;
  mvcc::Timestamp safe_point_;
};

TEST_F(FeedsTest, DeliversTheCommitsOfItsRangeAboveItsCheckpoint) {
  Write({Key("a")}, "1");
  begin_ = Now();
  Write({Key("a"), Key("z")}, "2");
  const Received& feed = Register("a", "b");
  Delete(Key("a"));
  Delete(Key("z"));
  ASSERT_TRUE(CatchesUp(feed));
  EXPECT_THAT(feed.rows, ElementsAre("a: 1 > 2", "a: 2 > -"));
}

TEST_F(FeedsTest, AScanLoadsRowsInParallelOnlyIfTheyAreNotCached) {
  std::vector<std::string> keys, rows;
  for (std::size_t i = 0; i < kReadAheadVersions + 10; ++i) {
    keys.push_back(Key(std::to_string(100 + i)));
    rows.push_back(std::to_string(100 + i) + ": - > v");
  }
  Write(keys, "v");
  for (const bool is_cold : {false, true}) {
    is_cold_ = is_cold;
    const Received& feed = Register();
    ASSERT_TRUE(CatchesUp(feed));
    EXPECT_EQ(feed.rows, rows);
    EXPECT_EQ(reads_.tasks > 1, is_cold);
  }
}

TEST_F(FeedsTest, RefusesWhatItCannotServe) {
  EXPECT_TRUE(Register({.version = 2}).RegionError<store::EpochNotMatch>());
  EXPECT_TRUE(Register({.version = 1, .mode = Mode::kRawHistory}).EndedWith<Refused>());
  safe_point_ = Now();
  const auto* refused = Register().EndedWith<Refused>();
  ASSERT_TRUE(refused);
  EXPECT_EQ(refused->earliest, safe_point_);
}

TEST_F(FeedsTest, ARegionIsUnwatchedAfterItsLastRegistration) {
  const Received& feed = Register();
  sink_->feeds->Deregister(sink_->id, {.request = 1});
  Write({Key("a")}, "1");
  world_.RunFor(Seconds(3));
  EXPECT_THAT(feed.rows, IsEmpty());
  EXPECT_EQ(sink_->feeds->GetStatistics().regions, 0U);
}

TEST_F(FeedsTest, ResolvesUpToTheOldestOfAnyNumberOfLocks) {
  const auto older = Lock("z", 2 * kTrackedLocks, Now());
  const auto newer = Lock("a", 2 * kTrackedLocks, Now());
  const Received& feed = Register();
  for (const txn::CommitRequest& txn : {older, newer}) {
    EXPECT_FALSE(CatchesUp(feed));
    EXPECT_EQ(feed.resolved_ts, txn.start_ts);
    Commit(txn, Now());
  }
  EXPECT_TRUE(CatchesUp(feed));
  EXPECT_EQ(feed.rows.size(), 4 * kTrackedLocks);
}

TEST_F(FeedsTest, ALockThatIsWrittenBehindTheLockScanCounts) {
  const mvcc::Timestamp oldest = Now();
  Lock("m", 4 * kTrackedLocks, Now());
  const Received& feed = Register();
  Lock("a", 1, oldest);
  EXPECT_FALSE(CatchesUp(feed));
  EXPECT_EQ(feed.resolved_ts, oldest);
}

TEST_F(FeedsTest, ReportsTheWholeRegionWhileAnOldLockHoldsItBack) {
  Register("a", "b");
  const auto txn = Lock("z", 1, Now());
  const auto ranges_after = [this](Duration time) {
    world_.RunFor(time);
    return sink_->feeds->GetStatistics().locked_ranges;
  };
  EXPECT_THAT(ranges_after(Seconds(2)), IsEmpty());
  EXPECT_THAT(ranges_after(Seconds(4)), ElementsAre(KeyRange{KeyOf(0), KeyOf(1)}));
  Commit(txn, Now());
  EXPECT_THAT(ranges_after(Seconds(2)), IsEmpty());
}

TEST_F(FeedsTest, RegistrationsOutlastAnOutageOfTheTsoForAMinute) {
  for (const std::size_t i : {leader_, (leader_ + 1) % kStores}) {
    ConnectTo(i);
    const Received& feed = Register();
    has_oracle_ = false;
    world_.RunFor(Seconds(50));
    has_oracle_ = true;
    EXPECT_TRUE(CatchesUp(feed));
    has_oracle_ = false;
    world_.RunFor(Seconds(75));
    EXPECT_TRUE(feed.RegionError<store::NotLeader>());
    has_oracle_ = true;
  }
}

TEST_F(FeedsTest, AFollowerThatLagsNamesTheLeader) {
  const std::size_t follower = (leader_ + 1) % kStores;
  ConnectTo(follower);
  const Received& feed = Register();
  processes_[follower].log->Pause();
  Write({Key("a")}, "1");
  world_.RunFor(Seconds(2));
  EXPECT_FALSE(feed.end);
  world_.RunFor(Seconds(3));
  const auto* error = feed.RegionError<store::NotLeader>();
  ASSERT_TRUE(error);
  EXPECT_EQ(error->leader.value_or(store::Peer()).id, PeerOf(0, leader_));
}

TEST_F(FeedsTest, ACommitBelowAResolvedTimestampIsAFinalError) {
  const Received& feed = Register();
  const mvcc::Timestamp start_ts = Now(), commit_ts = Now();
  ASSERT_TRUE(CatchesUp(feed));
  Commit(Lock("a", 1, start_ts), commit_ts);
  world_.RunFor(Seconds(2));
  ASSERT_TRUE(feed.EndedWith<Refused>());
  EXPECT_EQ(feed.EndedWith<Refused>()->reason, Refused::Reason::kLateCommit);
  EXPECT_EQ(sink_->feeds->GetStatistics().late_rows, 1U);
}

TEST_F(FeedsTest, ABurstEndsOnlyTheRegistrationThatItFills) {
  const Received& busy = Register("a", "b");
  const Received& quiet = Register("b", "c");
  sink_->is_stalled = true;
  Write({Key("b")}, "1");
  WriteBurst();
  ResumeReading();
  EXPECT_TRUE(CatchesUp(quiet));
  EXPECT_THAT(quiet.rows, ElementsAre("b: - > 1"));
  EXPECT_TRUE(busy.EndedWith<Congested>());

  begin_ = busy.resolved_ts;
  const Received& again = Register("a", "b");
  EXPECT_TRUE(CatchesUp(again));
  EXPECT_EQ(again.rows.size(), 32U);
}

TEST_F(FeedsTest, ABurstDisconnectsAConsumerThatHasNoOtherRegistration) {
  const Received& feed = Register();
  sink_->is_stalled = true;
  WriteBurst();
  EXPECT_TRUE(feed.EndedWith<Congested>());
  EXPECT_EQ(sink_->status.code(), Code::kResourceExhausted);
}

TEST_F(FeedsTest, AScanWaitsForItsConsumerUntilTheStallTimeout) {
  WriteBurst();
  sink_->is_stalled = true;
  const Received& feed = Register();
  world_.RunFor(Seconds(25));
  EXPECT_FALSE(feed.is_initialized || feed.end);
  world_.RunFor(Seconds(10));
  EXPECT_EQ(sink_->status.code(), Code::kResourceExhausted);
}

}  // namespace
}  // namespace rutile::feed
