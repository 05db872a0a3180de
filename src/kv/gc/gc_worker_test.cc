// Tests GcWorker on simulated stores.

#include "kv/gc/gc_worker.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "kv/testing/txn_stores.h"

namespace rutile::kv {
namespace {

using engine::ColumnFamily;
using mvcc::Timestamp;
using ::testing::Each;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class GcWorkerTest : public testing::TxnStores {
 protected:
  void SetUp() override {
    TxnStores::SetUp();
    if (IsSkipped()) return;
    for (std::size_t i = 0; i < kStores; ++i) StartWorker(i);
  }
  void StartWorker(std::size_t i) {
    workers_[i] = std::make_unique<GcWorker>(
        GcWorker::Deps{.store = store(i),
                       .engine = *processes_[i].engine,
                       .scheduler = kv_[i]->scheduler(),
                       .executor = processes_[i].machine->NewExecutor("garbage"),
                       .clock = processes_[i].machine->clock(),
                       .logger = logger_,
                       .safe_point = [this] { return safe_point_; },
                       .confirm = [this](auto done) { done(!is_paused_); }},
        GcWorker::Options{.safe_point_delay = safe_point_delay_, .region = region_options_});
    workers_[i]->Start();
  }
  void StopStore(std::size_t i) {
    Stop(i);
    workers_[i] = nullptr;
  }
  void RestartStore(std::size_t i) {
    Restart(i);
    StartWorker(i);
  }
  // Raises the safe point to the present and waits for GC to finish.
  void CollectAll() {
    safe_point_ = Now();
    world_.RunFor(Seconds(8));
  }
  std::uint64_t Removed() {
    std::uint64_t removed = 0;
    for (const auto& worker : workers_) removed += worker->totals().records;
    return removed;
  }

  bool is_paused_ = false;
  Timestamp safe_point_;
  Duration safe_point_delay_ = {};
  RegionGc::Options region_options_;
  std::array<std::unique_ptr<GcWorker>, kStores> workers_;
};

TEST_F(GcWorkerTest, AllReplicasKeepOnlyVisibleVersions) {
  const std::string large(1000, 'x');
  for (const std::string& value : {std::string("1"), large, std::string("3")}) {
    Write({Key("a"), Key("b")}, value);
  }
  Delete(Key("b"));
  world_.RunFor(Seconds(3));
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(7u)) << "without a safe point all is kept";
  CollectAll();
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(1u));
  EXPECT_THAT(CountOf(ColumnFamily::kDefault), Each(0u));
  EXPECT_EQ("3", Read(Key("a"), Now()));
  EXPECT_EQ("3", Read(Key("a"), safe_point_));
  EXPECT_EQ("absent", Read(Key("b"), safe_point_));
  const GcWorker::Totals totals = workers_[leader_]->totals();
  EXPECT_EQ(6u, totals.records);
  EXPECT_EQ(1u, totals.regions);
  EXPECT_EQ(0u, totals.waiting);
  EXPECT_EQ(6u, Removed()) << "followers do not run GC";
}

TEST_F(GcWorkerTest, ADeletionStaysDuringAPauseThatTheNodeHasNotSeen) {
  Delete(Key("a"));
  is_paused_ = true;
  CollectAll();
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(1U));
  is_paused_ = false;
  world_.RunFor(Seconds(8));
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(0U));
}

// client-go polls the safe point every ten seconds and then aborts an older read with its own
// error. Until then, the store must not reject the read with an error that client-go does not know.
class SafePointDelayTest : public GcWorkerTest {
 protected:
  SafePointDelayTest() { safe_point_delay_ = Seconds(20); }
};
TEST_F(SafePointDelayTest, OldReadsAreNotRejectedUntilTheDelayHasPassed) {
  Write({Key("a")}, "1");
  const Timestamp before = Now();
  Write({Key("a")}, "2");
  safe_point_ = Now();
  world_.RunFor(Seconds(15));
  EXPECT_EQ("1", Read(Key("a"), before));
  EXPECT_EQ(Timestamp(), workers_[leader_]->totals().safe_point);
  // A later safe point has its own delay, and does not postpone the first.
  const Timestamp first = safe_point_;
  safe_point_ = Now();
  world_.RunFor(Seconds(10));
  EXPECT_EQ(first, workers_[leader_]->totals().safe_point);
  EXPECT_THAT(Read(Key("a"), before), HasSubstr("older than the safe point"));
  world_.RunFor(Seconds(15));
  EXPECT_EQ(safe_point_, workers_[leader_]->totals().safe_point);
}

// If GC has removed a committed deletion, a retried commit must not be told that the transaction
// was rolled back.
TEST_F(GcWorkerTest, ARetriedCommitWhoseRecordWasCollectedIsUndetermined) {
  Write({Key("a")}, "1");
  const Timestamp start = Now(), never = Now();
  txn::PrewriteRequest request{.primary = Key("a"), .start_ts = start, .ttl_ms = 3000};
  request.mutations.push_back({.kind = txn::Mutation::Kind::kDelete, .key = Key("a")});
  Must(Await(&TxnKv::Prewrite, request));
  const txn::CommitRequest commit{.keys = {Key("a")}, .start_ts = start, .commit_ts = Now()};
  Must(Await(&TxnKv::Commit, commit));
  EXPECT_THAT(Must(Await(&TxnKv::Commit, commit)).errors, IsEmpty());
  CollectAll();
  const auto is_undetermined = [&](const auto& reply) {
    const auto* error = std::get_if<store::RegionError>(&reply);
    return error != nullptr && std::holds_alternative<store::Undetermined>(*error);
  };
  EXPECT_TRUE(is_undetermined(Await(&TxnKv::Commit, commit)));
  // Above the safe point, the outcome is known.
  EXPECT_EQ(
      1u, Must(Await(&TxnKv::Commit,
                     txn::CommitRequest{.keys = {Key("a")}, .start_ts = never, .commit_ts = Now()}))
              .errors.size());

  // A 1PC prewrite may have committed the whole transaction.
  txn::PrewriteRequest in_one_phase = Puts({Key("b")}, "1", start);
  in_one_phase.try_one_pc = true;
  const auto first = Await(&TxnKv::Prewrite, in_one_phase);
  ASSERT_TRUE(std::holds_alternative<Status>(first))
      << "a first attempt has certainly not been executed";
  EXPECT_EQ(Code::kNotFound, std::get<Status>(first).code());
  store::RequestHeader again = Header();
  again.is_retry = true;
  EXPECT_TRUE(is_undetermined(Await(&TxnKv::Prewrite, in_one_phase, again)));
  EXPECT_FALSE(is_undetermined(Await(&TxnKv::Prewrite, Puts({Key("b")}, "1", start), again)))
      << "a 2PC prewrite commits nothing";
}

class GcWorkerWithLittleMemory : public GcWorkerTest {
 protected:
  GcWorkerWithLittleMemory() { options_.log_memory_bytes = 16 << 10; }
};

// A single command with all deletions does not fit into the log's memory quota.
TEST_F(GcWorkerWithLittleMemory, UsesSmallerBatches) {
  const std::string key = Key(std::string(500, 'k'));
  constexpr std::size_t kVersions = 60;
  for (std::size_t i = 0; i < kVersions; ++i) Write({key}, "v");
  safe_point_ = Now();
  world_.RunFor(Seconds(30));
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(1u));
  EXPECT_EQ(kVersions - 1, Removed());
  EXPECT_GT(workers_[leader_]->totals().failures, 0u) << "no command was rejected";
}

TEST_F(GcWorkerTest, VersionsAboveTheSafePointAreKept) {
  Write({Key("a")}, "1");
  const Timestamp first = Now();
  CollectAll();
  Write({Key("a")}, "2");
  const Timestamp second = Now();
  Write({Key("a")}, "3");
  world_.RunFor(Seconds(3));
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(3u));
  EXPECT_EQ("2", Read(Key("a"), second));
  EXPECT_THAT(Read(Key("a"), first), HasSubstr("older than the safe point"));
}

TEST_F(GcWorkerTest, ATransactionBelowTheSafePointCannotReadOrLock) {
  const Timestamp old = Now();
  Write({Key("a")}, "1");
  CollectAll();
  const auto is_too_old = HasSubstr("older than the safe point");
  EXPECT_THAT(Read(Key("a"), old), is_too_old);
  EXPECT_THAT(std::get<Status>(Await(&TxnKv::Prewrite, Puts({Key("a")}, "2", old))).ToString(),
              is_too_old);
  EXPECT_THAT(std::get<Status>(
                  Await(&TxnKv::PessimisticLock, LockRequest{.lock = {.keys = {{.key = Key("a")}},
                                                                      .primary = Key("a"),
                                                                      .start_ts = old,
                                                                      .for_update_ts = Now()}}))
                  .ToString(),
              is_too_old);
  // The safe point is replicated with the data, so stores that never learned it from placement
  // enforce it too.
  safe_point_ = Timestamp();
  for (std::size_t i = 0; i < kStores; ++i) StopStore(i);
  for (std::size_t i = 0; i < kStores; ++i) RestartStore(i);
  leader_ = AwaitLeaderOf(0);
  EXPECT_THAT(Read(Key("a"), old), is_too_old);
  EXPECT_EQ("1", Read(Key("a"), Now()));
}

TEST_F(GcWorkerTest, ARegionIsScannedOnlyIfEnoughHasChanged) {
  const auto totals = [&] { return workers_[leader_]->totals(); };
  std::vector<std::string> keys;
  for (int i = 0; i < 60; ++i) keys.push_back(Key("k" + std::to_string(i)));
  Write(keys, "1");
  Write({keys[0], keys[1], keys[2], keys[3]}, "2");
  CollectAll();
  EXPECT_EQ(1u, totals().regions);
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(60u));
  // Nothing has changed.
  const Timestamp first = safe_point_;
  CollectAll();
  EXPECT_EQ(1u, totals().skipped);
  EXPECT_EQ("1", Read(keys[9], first)) << "not even the safe point is raised";
  // One record has changed. A read of the version that it hides is rejected, although that version
  // still exists.
  const Timestamp before = Now();
  Write({keys[0]}, "3");
  CollectAll();
  EXPECT_EQ(1u, totals().regions);
  EXPECT_EQ(2u, totals().skipped);
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(61u));
  EXPECT_THAT(Read(keys[0], before), HasSubstr("older than the safe point"));
  // Two more changes reach the threshold.
  Write({keys[1]}, "3");
  Write({keys[2]}, "3");
  CollectAll();
  EXPECT_EQ(2u, totals().regions);
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(60u));
  EXPECT_EQ(0u, totals().waiting);
}

TEST_F(GcWorkerTest, AFewLargeValuesAreEnoughForAScan) {
  std::vector<std::string> keys(200);
  for (std::size_t i = 0; i < keys.size(); ++i) keys[i] = Key("k" + std::to_string(i));
  Write(keys, "1");
  CollectAll();
  Write({Key("large")}, std::string(std::size_t{2} << 20, 'v'));
  Delete(Key("large"));
  CollectAll();
  EXPECT_THAT(CountOf(ColumnFamily::kDefault), Each(0U));
}

TEST_F(GcWorkerTest, ARestartCausesNoScanAndForgetsNoGarbage) {
  std::vector<std::string> keys(1200);
  for (std::size_t i = 0; i < keys.size(); ++i) keys[i] = Key("k" + std::to_string(i));
  Write(keys, std::string(50, '1'));
  CollectAll();
  const auto restart_and_collect = [this] {
    for (std::size_t i = 0; i < kStores; ++i) StopStore(i);
    for (std::size_t i = 0; i < kStores; ++i) RestartStore(i);
    leader_ = AwaitLeaderOf(0);
    CollectAll();
    return workers_[leader_]->totals();
  };
  Write({keys[0]}, "2");
  const GcWorker::Totals totals = restart_and_collect();
  EXPECT_GT(totals.skipped, 0U);
  EXPECT_EQ(totals.scanned, 0U);
  Write({keys.begin(), keys.begin() + 200}, "3");
  EXPECT_EQ(restart_and_collect().records, 201U);
}

TEST_F(GcWorkerTest, GcStaysWithinTheRegion) {
  Write({Key("a")}, "1");
  Write({Key("a")}, "2");
  SurroundRegion();
  world_.RunFor(Seconds(1));
  const std::vector<std::size_t> before = CountOf(ColumnFamily::kWrite);
  CollectAll();
  const std::vector<std::size_t> after = CountOf(ColumnFamily::kWrite);
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_EQ(before[i], after[i] + 1);
}

TEST_F(GcWorkerTest, ANewLeaderResumesGc) {
  for (int i = 0; i < 20; ++i) Write({Key("a"), Key("b")}, std::to_string(i));
  for (auto& worker : workers_) worker = nullptr;
  for (std::size_t i = 0; i < kStores; ++i) StopStore(i);
  region_options_ = {.scan_records = 3, .remove_records = 2, .pause = Milliseconds(20)};
  for (std::size_t i = 0; i < kStores; ++i) RestartStore(i);
  leader_ = AwaitLeaderOf(0);
  safe_point_ = Now();
  ASSERT_TRUE(
      world_.RunUntil([&] { return CountOf(ColumnFamily::kWrite)[leader_] < 39; }, Seconds(5)));
  StopStore(leader_);
  const std::size_t gone = leader_;
  leader_ = AwaitLeaderOf(0);
  ASSERT_NE(gone, leader_);
  world_.RunFor(Seconds(10));
  RestartStore(gone);
  world_.RunFor(Seconds(5));
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(2u));
  EXPECT_EQ("19", Read(Key("a"), Now()));
}

TEST_F(GcWorkerTest, AKeyWithAnOldLockIsSkipped) {
  Write({Key("a")}, "1");
  Write({Key("a")}, "2");
  Must(Await(&TxnKv::Prewrite, Puts({Key("a")}, "3", Now())));
  CollectAll();
  EXPECT_THAT(CountOf(ColumnFamily::kWrite), Each(2u));
}

}  // namespace
}  // namespace rutile::kv
