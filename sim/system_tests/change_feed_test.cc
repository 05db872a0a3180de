// Tests change feeds on whole nodes: exact orders of events, and the commands that the randomized
// workloads do not issue, which are range deletions and flashback.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/check.h"
#include "feed/feeds.h"
#include "kv/changes/timestamped_writes.h"
#include "sim/cluster/cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using ::testing::AnyOf;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

// Describes the events of one registration, and reads them without delay unless it is stalled.
struct FeedRecorder final : feed::Sink {
  void Deliver(std::vector<feed::Event> batch) override {
    for (const feed::Event& event : batch) {
      if (const auto* rows = std::get_if<feed::Rows>(&event)) {
        for (const feed::Row& row : rows->rows) {
          EXPECT_GT(row.commit_ts, resolved_ts);
          events.push_back(row.key + "=" + row.value.value_or("deleted"));
          old_values.push_back(row.old_value.value_or("none"));
        }
      } else if (const auto* bulk = std::get_if<feed::Bulk>(&event)) {
        events.push_back("delete " + bulk->range.lower + ".." + bulk->range.upper);
      } else if (const auto* resolved = std::get_if<feed::Resolved>(&event)) {
        resolved_ts = resolved->ts;
      } else if (std::holds_alternative<feed::Initialized>(event)) {
        is_initialized = true;
      } else if (std::holds_alternative<feed::Ended>(event)) {
        events.emplace_back("ended");
      }
    }
    if (!is_stalled) feeds->OnDrained(id);
  }
  void Disconnect(std::vector<feed::Event> /*events*/, Status reason) override {
    EXPECT_TRUE(is_stalled) << reason.ToString();
    events.emplace_back("ended");
  }
  bool has_ended() const { return !events.empty() && events.back() == "ended"; }

  feed::Feeds* feeds = nullptr;
  feed::ConsumerId id = {};
  std::vector<std::string> events = {};
  std::vector<std::string> old_values = {};
  bool is_initialized = false;
  bool is_stalled = false;
  mvcc::Timestamp resolved_ts = {};
};

// Three nodes with one user region. The seed also selects the replica that serves the feeds.
class WatchedCluster {
 public:
  static constexpr std::size_t kMemoryBytes = 64 << 10;

  explicit WatchedCluster(std::uint64_t seed)
      : world_(seed),
        cluster_(world_, {.machines = std::vector<Machine::Options>(3),
                          .replica = {.kept_log_entries = 0},
                          .wal = {.segment_bytes = 1 << 16},
                          .feed_memory_bytes = kMemoryBytes,
                          .gc = {.safe_point_delay = {}}}),
        watched_node_(seed % 3) {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    RUTILE_CHECK(world_.RunUntil([this] { return IsReady(); }, Seconds(60)));
  }

  mvcc::Timestamp Now() {
    const auto now = Await<Result<placement::Timestamp>>([](node::Node& node, auto done) {
      node.placement().timestamp_relay().GetBatch(1, std::move(done));
    });
    return mvcc::Timestamp(now.value().Compose());
  }

  // Registers for all keys, and waits until the registration is current.
  std::shared_ptr<FeedRecorder> Watch(mvcc::Timestamp checkpoint, bool wants_bulk_changes = true) {
    auto recorder = BeginWatch(checkpoint, wants_bulk_changes);
    EXPECT_TRUE(CatchUp(*recorder));
    return recorder;
  }
  std::shared_ptr<FeedRecorder> BeginWatch(mvcc::Timestamp checkpoint,
                                           bool wants_bulk_changes = true) {
    auto recorder = std::make_shared<FeedRecorder>();
    cluster_.requests(watched_node_).Post([=, this] {
      recorder->feeds = &cluster_.node(watched_node_)->feeds();
      recorder->id = recorder->feeds->Connect("test", recorder);
      recorder->feeds->Register(recorder->id, {.id = {.request = 1, .region = kHeader.region},
                                               .version = version_,
                                               .checkpoint = checkpoint,
                                               .wants_bulk_changes = wants_bulk_changes});
    });
    return recorder;
  }
  // Returns whether the registration ends or reaches a new timestamp within a few seconds.
  bool CatchUp(const FeedRecorder& recorder) {
    const mvcc::Timestamp now = Now();
    return world_.RunUntil([&] { return recorder.has_ended() || recorder.resolved_ts >= now; },
                           Seconds(5));
  }
  void RunFor(Duration time) { world_.RunFor(time); }

  // These choose the node that serves the following watches.
  void UseLeader() { watched_node_ = leader_; }
  void UseFollower() {
    watched_node_ = (leader_ + 1) % 3;
    if (cluster_.node(watched_node_)->placement().IsLeader()) watched_node_ = (leader_ + 2) % 3;
  }
  // Pauses or resumes an executor of the watched node.
  void SetPaused(const std::string& name, bool is_paused) {
    for (const auto& executor : cluster_.machine(watched_node_).executors()) {
      if (executor->name() == name) is_paused ? executor->Pause() : executor->Resume();
    }
  }
  // Writes a key that reaches the watched follower only in a snapshot.
  void PutBySnapshot(const std::string& key, const std::string& value) {
    for (std::size_t from = 0; from < cluster_.size(); ++from) {
      cluster_.network().Cut(cluster_.store(from), cluster_.store(watched_node_));
    }
    Put(key, value);
    EXPECT_TRUE(cluster_.node(leader_)->Flush().ok());
    RunFor(Seconds(3));
    cluster_.network().HealAll();
  }
  // Starts a 1PC transaction without waiting for it.
  void BeginOnePhasePut(const std::string& key, const std::string& value) {
    txn::PrewriteRequest request{.primary = key, .start_ts = Now(), .try_one_pc = true};
    request.mutations.push_back({.key = key, .value = value});
    cluster_.requests(leader_).Post([this, request] {
      cluster_.node(leader_)->txn().Prewrite(kHeader, request, [](const auto&) {});
    });
  }
  void BeginDeleteRange(const std::string& start, const std::string& end) {
    cluster_.requests(leader_).Post([this, start, end] {
      cluster_.node(leader_)->txn().DeleteRange(kHeader, start, end, /*notify_only=*/false,
                                                [](const auto&) {});
    });
  }
  void RaiseSafePoint() {
    cluster_.AnyPlacement()->Execute(placement::RaiseGcSafePoint{Now().value()},
                                     [](const auto&) {});
    RunFor(Seconds(30));
  }

  // Returns the start timestamp of the transaction.
  mvcc::Timestamp Prewrite(const std::string& key, const std::string& value,
                           std::uint64_t source = 0) {
    txn::PrewriteRequest request{.primary = key, .start_ts = Now(), .ttl_ms = 60'000};
    request.source = source;
    request.mutations.push_back({.key = key, .value = value});
    EXPECT_THAT(Call(&kv::TxnKv::Prewrite, request).outcome.errors, IsEmpty());
    return request.start_ts;
  }
  void Commit(const std::string& key, mvcc::Timestamp start_ts) {
    const txn::CommitRequest request{.keys = {key}, .start_ts = start_ts, .commit_ts = Now()};
    EXPECT_THAT(Call(&kv::TxnKv::Commit, request).errors, IsEmpty());
  }
  void Put(const std::string& key, const std::string& value) { Commit(key, Prewrite(key, value)); }
  void DeleteRange(const std::string& start, const std::string& end) {
    const auto reply = Await<kv::TxnReply<kv::RangeRemoved>>([&](node::Node& node, auto done) {
      node.txn().DeleteRange(kHeader, start, end, /*notify_only=*/false, std::move(done));
    });
    EXPECT_TRUE(std::holds_alternative<kv::RangeRemoved>(reply));
  }
  template <class T, class Component, class Request>
  T Call(void (Component::*call)(const store::RequestHeader&, Request, kv::TxnDone<T>),
         const Request& request) {
    return std::get<T>(Await<kv::TxnReply<T>>([&](node::Node& node, auto done) {
      (node.txn().*call)(kHeader, request, std::move(done));
    }));
  }

 private:
  static inline const store::RequestHeader kHeader = {.region = store::kFirstUserRegion};

  bool IsReady() {
    bool has_leader = false;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_.is_up(i) || !cluster_.node(i)->timestamped_writes().is_supported())
        return false;
      const auto state = cluster_.node(i)->store().GetLeaseState(kHeader.region);
      if (!state || !state->lease_until) continue;
      has_leader = true;
      leader_ = i;
      version_ = state->region->epoch.version;
    }
    return has_leader;
  }

  // Runs `request` on the region's leader, and returns what it passes to its callback.
  template <class Reply, class Request>
  Reply Await(const Request& request) {
    std::optional<Reply> reply;
    cluster_.requests(leader_).Post([&] {
      request(*cluster_.node(leader_), [&reply](Reply result) { reply = std::move(result); });
    });
    RUTILE_CHECK(world_.RunUntil([&] { return reply.has_value(); }, Seconds(30)));
    return *std::move(reply);
  }

  World world_;
  Cluster cluster_;
  std::size_t watched_node_;
  std::size_t leader_ = 0;
  std::uint64_t version_ = 0;
};

TEST(ChangeFeedTest, ACommitJustBeforeARangeDeletionIsDeliveredOrEndsTheRegistration) {
  constexpr std::uint64_t kSeeds = 30;
  std::uint64_t overtaken = 0;
  for (std::uint64_t seed = 1; seed <= kSeeds; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    WatchedCluster cluster(seed);
    const auto watch = cluster.Watch(cluster.Now());
    cluster.Put("k", "1");
    cluster.RunFor(Milliseconds(static_cast<std::int64_t>(seed / 2)));
    cluster.DeleteRange("j", "l");
    ASSERT_TRUE(cluster.CatchUp(*watch));
    EXPECT_THAT(watch->events, AnyOf(ElementsAre("k=1", "delete j..l"), ElementsAre("ended")));
    if (!watch->has_ended()) continue;
    ++overtaken;
    EXPECT_THAT(cluster.Watch(watch->resolved_ts)->events, ElementsAre("delete j..l"));
  }
  EXPECT_GT(overtaken, 0U);
  EXPECT_LT(overtaken, kSeeds);
}

TEST(ChangeFeedTest, ARangeDeletionEndsAWatchOnlyIfItDestroysALock) {
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    WatchedCluster cluster(seed);
    const auto watch = cluster.Watch(cluster.Now());
    const auto ticdc = cluster.Watch(cluster.Now(), /*wants_bulk_changes=*/false);
    cluster.Prewrite("k", "1");
    cluster.DeleteRange("a", "b");
    EXPECT_FALSE(cluster.CatchUp(*watch));
    cluster.DeleteRange("j", "l");
    ASSERT_TRUE(cluster.CatchUp(*watch));
    ASSERT_TRUE(cluster.CatchUp(*ticdc));
    EXPECT_THAT(watch->events, ElementsAre("delete a..b", "ended"));
    EXPECT_THAT(ticdc->events, IsEmpty());
  }
}

TEST(ChangeFeedTest, AFlashbackHoldsTheResolvedTimestampBackUntilItsRowsAreDelivered) {
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    WatchedCluster cluster(seed);
    cluster.Put("a", "old");
    kv::RegionFlashback::Request request{.lower = "a", .upper = "z", .version = cluster.Now()};
    cluster.Put("a", "new");
    cluster.Put("b", "new");
    const auto watch = cluster.Watch(cluster.Now());
    request.start_ts = cluster.Now();
    cluster.Call(&kv::TxnKv::PrepareFlashback, request);
    request.commit_ts = cluster.Now();
    EXPECT_FALSE(cluster.CatchUp(*watch));
    cluster.Call(&kv::TxnKv::Flashback, request);
    ASSERT_TRUE(cluster.CatchUp(*watch));
    EXPECT_THAT(watch->events, UnorderedElementsAre("a=old", "b=deleted"));
    EXPECT_THAT(cluster.Watch(request.start_ts)->events,
                UnorderedElementsAre("a=old", "b=deleted"));
  }
}

TEST(ChangeFeedTest, TheScanGivesEveryVersionWithItsOldValue) {
  WatchedCluster cluster(1);
  const mvcc::Timestamp checkpoint = cluster.Now();
  cluster.Put("k", "1");
  cluster.Call(&kv::TxnKv::Rollback,
               txn::RollbackRequest{.keys = {"k"}, .start_ts = cluster.Now()});
  cluster.Put("k", "2");
  cluster.RunFor(Seconds(1));
  const auto watch = cluster.Watch(checkpoint);
  EXPECT_THAT(watch->events, UnorderedElementsAre("k=1", "k=2"));
  EXPECT_THAT(watch->old_values, UnorderedElementsAre("none", "1"));
}

TEST(ChangeFeedTest, AFollowerResolvesOnlyWhatItHasApplied) {
  WatchedCluster cluster(1);
  cluster.UseFollower();
  const auto watch = cluster.Watch(cluster.Now());
  cluster.SetPaused("log", true);
  cluster.Put("k", "1");
  cluster.RunFor(Seconds(2));
  EXPECT_THAT(watch->events, IsEmpty());
  cluster.SetPaused("log", false);
  EXPECT_TRUE(cluster.CatchUp(*watch));
  EXPECT_THAT(watch->events, ElementsAre("k=1"));
}

TEST(ChangeFeedTest, AnUnappliedOnePhaseCommitHoldsTheResolvedTimestampBack) {
  WatchedCluster cluster(1);
  cluster.UseLeader();
  const auto watch = cluster.Watch(cluster.Now());
  cluster.Put("a", "1");
  cluster.BeginOnePhasePut("k", "2");
  cluster.SetPaused("apply", true);
  cluster.RunFor(Milliseconds(1500));
  cluster.SetPaused("apply", false);
  EXPECT_TRUE(cluster.CatchUp(*watch));
  EXPECT_THAT(watch->events, ElementsAre("a=1", "k=2"));
}

TEST(ChangeFeedTest, AnUnappliedWriteWithATimestampHoldsTheResolvedTimestampBack) {
  WatchedCluster cluster(1);
  cluster.UseLeader();
  const auto watch = cluster.Watch(cluster.Now());
  cluster.BeginDeleteRange("a", "b");
  cluster.SetPaused("apply", true);
  cluster.RunFor(Milliseconds(50));
  const mvcc::Timestamp after_the_write = cluster.Now();
  cluster.RunFor(Milliseconds(1500));
  EXPECT_LT(watch->resolved_ts, after_the_write);
  cluster.SetPaused("apply", false);
  EXPECT_TRUE(cluster.CatchUp(*watch));
  EXPECT_THAT(watch->events, ElementsAre("delete a..b"));
}

TEST(ChangeFeedTest, ASlowScanGetsNoResolvedTimestampBeforeItsLastRow) {
  constexpr std::size_t kRows = 40;
  WatchedCluster cluster(1);
  const mvcc::Timestamp checkpoint = cluster.Now();
  for (std::size_t i = 0; i < kRows; ++i) {
    cluster.Put("k" + std::to_string(i), std::string(WatchedCluster::kMemoryBytes / 32, 'v'));
  }
  cluster.RunFor(Seconds(1));
  const auto watch = cluster.BeginWatch(checkpoint);
  watch->is_stalled = true;
  cluster.RunFor(Seconds(3));
  ASSERT_LT(watch->events.size(), kRows);
  watch->is_stalled = false;
  watch->feeds->OnDrained(watch->id);
  EXPECT_TRUE(cluster.CatchUp(*watch));
  EXPECT_EQ(watch->events.size(), kRows);
}

TEST(ChangeFeedTest, AWatchIsEstablishedOnlyAfterTheBulkChangesBelowItsCheckpoint) {
  WatchedCluster cluster(1);
  cluster.UseLeader();
  cluster.Put("k", "1");
  cluster.SetPaused("apply", true);
  cluster.BeginDeleteRange("j", "l");
  cluster.RunFor(Milliseconds(100));
  const auto watch = cluster.BeginWatch(cluster.Now());
  cluster.RunFor(Milliseconds(200));
  EXPECT_FALSE(watch->is_initialized);
  cluster.SetPaused("apply", false);
  EXPECT_TRUE(cluster.CatchUp(*watch));
  EXPECT_TRUE(watch->is_initialized);
  EXPECT_THAT(watch->events, IsEmpty());
}

TEST(ChangeFeedTest, TheScanSkipsImportedVersions) {
  WatchedCluster cluster(1);
  const mvcc::Timestamp checkpoint = cluster.Now();
  cluster.Commit("imported", cluster.Prewrite("imported", "1", mvcc::kSourceImport));
  cluster.Put("k", "2");
  cluster.RunFor(Seconds(1));
  EXPECT_THAT(cluster.Watch(checkpoint)->events, ElementsAre("k=2"));
}

TEST(ChangeFeedTest, ASnapshotEndsTheRegistration) {
  WatchedCluster cluster(1);
  cluster.UseFollower();
  const auto watch = cluster.Watch(cluster.Now());
  cluster.PutBySnapshot("k", "1");
  EXPECT_TRUE(cluster.CatchUp(*watch));
  EXPECT_THAT(watch->events, ElementsAre("ended"));
}

TEST(ChangeFeedTest, AStalledConsumerIsDisconnectedAtTheMemoryLimit) {
  WatchedCluster cluster(1);
  const auto watch = cluster.Watch(cluster.Now());
  watch->is_stalled = true;
  for (int i = 0; i < 50; ++i) {
    cluster.Put("k" + std::to_string(i), std::string(WatchedCluster::kMemoryBytes / 32, 'v'));
    cluster.RunFor(Milliseconds(20));
  }
  EXPECT_TRUE(cluster.CatchUp(*watch));
  EXPECT_TRUE(watch->has_ended());
}

TEST(ChangeFeedTest, ACheckpointBelowTheSafePointIsRefused) {
  WatchedCluster cluster(1);
  const mvcc::Timestamp checkpoint = cluster.Now();
  for (const char* value : {"1", "2", "3"}) cluster.Put("k", value);
  cluster.RaiseSafePoint();
  EXPECT_THAT(cluster.Watch(checkpoint)->events, ElementsAre("ended"));
}

}  // namespace
}  // namespace rutile::sim
