// Tests how GC advances the safe point: which requests a round sends, in which order, and what
// holds it back.
#include "client/gc/gc_rounds.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <limits>
#include <memory>
#include <optional>
#include <string>

#include "client/gc/gc_coordinator.h"
#include "client/testing/with_fake_stores.h"
#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::StartsWith;

constexpr std::uint64_t kNowMs = 10'000'000;
constexpr std::uint64_t kLifeTimeMs = 600'000;
constexpr std::uint64_t At(std::uint64_t ms) { return ms << kTimestampCountBits; }

class GcRoundsTest : public WithFakeStores {
 protected:
  void SetUp() override {
    stores_.clock_ms = kNowMs;
    Make({});
  }
  void Make(GcOptions options) {
    options.client.endpoints = {"s1"};
    options.client.timeout = Seconds(5);
    rounds_ = std::make_unique<GcRounds>(options, stores_.Connector(), clock_, random_, executor_);
  }
  // Runs one round to completion. On failure, it returns nullopt and sets `error_`.
  std::optional<GcRoundResult> Run() {
    std::optional<Result<GcRoundResult>> result;
    rounds_->Run([&](Result<GcRoundResult> round) { result = std::move(round); });
    EXPECT_TRUE(world_.RunUntil([&] { return result.has_value(); }, Seconds(600)));
    error_ = result->ok() ? "" : result->status().ToString();
    return result->ok() ? std::optional(result->value()) : std::nullopt;
  }
  GcRoundResult RunOk() {
    std::optional<GcRoundResult> round = Run();
    EXPECT_TRUE(round) << error_;
    return round.value_or(GcRoundResult());
  }
  void Lock(const std::string& key, std::uint64_t start_ms) {
    stores_.locks[key] = LockOf(key, At(start_ms), 3000);
  }

  std::unique_ptr<GcRounds> rounds_;
  std::string error_;
};

TEST_F(GcRoundsTest, ScansAllRegionsForLocksBeforeAdvancingTheSafePoint) {
  const GcRoundResult round = RunOk();
  EXPECT_THAT(stores_.calls, ElementsAre("ts", "GetGCSafePoint", "KvScanLock ", "KvScanLock m",
                                         "UpdateServiceGCSafePoint", "UpdateGCSafePoint"));
  // The target is the only timestamp that was issued, minus the GC life time.
  const std::uint64_t target = At(kNowMs - kLifeTimeMs) + 1;
  EXPECT_EQ(target, stores_.safe_point);
  EXPECT_EQ(Timestamp(target), round.safe_point);
  EXPECT_TRUE(round.is_raised);
  EXPECT_EQ("", round.held_by);
  EXPECT_EQ(0u, round.locks_resolved);
  EXPECT_EQ(2u, round.regions);
  const auto update = Last<pdpb::UpdateServiceGCSafePointRequest>("UpdateServiceGCSafePoint");
  EXPECT_EQ("gc_worker", update.service_id());
  EXPECT_EQ(std::numeric_limits<std::int64_t>::max(), update.ttl());
  EXPECT_EQ(target, update.safe_point());
  EXPECT_EQ(target, Last<kvrpcpb::ScanLockRequest>("KvScanLock").max_version());
}

TEST_F(GcRoundsTest, ALifeTimeBeyondTheClockKeepsTheSafePointAtZero) {
  stores_.clock_ms = kLifeTimeMs - 1;
  const GcRoundResult round = RunOk();
  EXPECT_FALSE(round.is_raised);
  EXPECT_EQ(Timestamp(), round.safe_point);
  EXPECT_EQ(0u, stores_.safe_point);
}

TEST_F(GcRoundsTest, AServiceSafePointHoldsGcBack) {
  stores_.services["backup"] = At(5000);
  const GcRoundResult round = RunOk();
  EXPECT_EQ(At(5000), stores_.safe_point);
  EXPECT_TRUE(round.is_raised);
  EXPECT_EQ("service backup", round.held_by);
}

TEST_F(GcRoundsTest, NoRegionIsScannedIfTheSafePointCannotAdvance) {
  stores_.safe_point = At(kNowMs);
  Lock("a", 1);
  const GcRoundResult round = RunOk();
  EXPECT_FALSE(round.is_raised);
  EXPECT_EQ(Timestamp(At(kNowMs)), round.safe_point);
  EXPECT_EQ(0u, round.regions);
  EXPECT_THAT(stores_.calls, ElementsAre("ts", "GetGCSafePoint"));
}

TEST_F(GcRoundsTest, AServiceAtTheSafePointKeepsItThere) {
  stores_.services["backup"] = At(5000);
  stores_.safe_point = At(5000);
  const GcRoundResult round = RunOk();
  EXPECT_FALSE(round.is_raised);
  EXPECT_EQ(Timestamp(At(5000)), round.safe_point);
  EXPECT_EQ("service backup", round.held_by);
  EXPECT_THAT(stores_.calls, Not(Contains("UpdateGCSafePoint")));
}

// Otherwise its client would see the transaction safe point and abort it.
TEST_F(GcRoundsTest, TheTxnSafePointStaysBelowALiveTransaction) {
  Lock("a", 30);
  stores_.replies["KvCheckTxnStatus"] = {TxnAlive()};
  RunOk();
  EXPECT_EQ(At(30) - 1,
            Last<pdpb::UpdateServiceGCSafePointRequest>("UpdateServiceGCSafePoint").safe_point());
}

TEST_F(GcRoundsTest, LocksOfFinishedTransactionsAreResolved) {
  Lock("a", 10);
  Lock("b", 20);
  Lock("z", 20);
  Lock("y", kNowMs - kLifeTimeMs + 1);  // This lock is newer than the target, so it stays.
  stores_.replies["KvCheckTxnStatus"] = {CommittedAt(0), CommittedAt(At(21)), CommittedAt(At(21))};
  const GcRoundResult round = RunOk();
  EXPECT_EQ(3u, round.locks_resolved);
  EXPECT_TRUE(round.is_raised);
  EXPECT_EQ(At(kNowMs - kLifeTimeMs) + 1, stores_.safe_point);
  EXPECT_EQ(1u, stores_.locks.size());
  EXPECT_EQ("UpdateGCSafePoint", stores_.calls.back());
  EXPECT_THAT(stores_.calls, Contains("KvResolveLock a"));
  EXPECT_THAT(stores_.calls, Contains("KvResolveLock z"));
  EXPECT_EQ(At(21), Last<kvrpcpb::ResolveLockRequest>("KvResolveLock").commit_version());
  // The round is not a reader, so it pushes no transaction's min_commit_ts.
  EXPECT_EQ(0u, Last<kvrpcpb::CheckTxnStatusRequest>("KvCheckTxnStatus").caller_start_ts());
}

// The scan excludes raw keys, which have no locks, because stores reject a range that includes
// them.
TEST_F(GcRoundsTest, ScansAllKeyspacesWithApiV2) {
  GcOptions options;
  options.client.api = codec::ApiVersion::kV2;
  Make(options);
  const std::string key = codec::KeyspacePrefix(codec::KeyMode::kTransactional, 5) + "a";
  Lock(key, 10);
  stores_.replies["KvCheckTxnStatus"] = {CommittedAt(0)};
  const GcRoundResult round = RunOk();
  EXPECT_EQ(1u, round.locks_resolved);
  EXPECT_EQ(1u, round.regions);
  const auto scan = Last<kvrpcpb::ScanLockRequest>("KvScanLock");
  EXPECT_EQ("x", scan.start_key());
  EXPECT_EQ("y", scan.end_key());
  EXPECT_EQ(kvrpcpb::V2, scan.context().api_version());
  EXPECT_EQ(kvrpcpb::V2,
            Last<kvrpcpb::ResolveLockRequest>("KvResolveLock").context().api_version());
}

TEST_F(GcRoundsTest, AbandonedPessimisticLocksAreRemoved) {
  Lock("a", 10);
  stores_.locks["a"].set_lock_type(kvrpcpb::PessimisticLock);
  stores_.locks["a"].set_lock_for_update_ts(At(11));
  EXPECT_EQ(1u, RunOk().locks_resolved);
  EXPECT_THAT(stores_.calls, Contains("KVPessimisticRollback a"));
  EXPECT_EQ(At(11),
            Last<kvrpcpb::PessimisticRollbackRequest>("KVPessimisticRollback").for_update_ts());
  EXPECT_THAT(stores_.locks, IsEmpty());
}

// One transaction has both locks, and one is left over from when it had another primary key. The
// status of one primary says nothing about the other.
TEST_F(GcRoundsTest, LocksWithDifferentPrimariesAreCheckedSeparately) {
  Lock("a", 10);
  stores_.locks["a"].set_lock_type(kvrpcpb::PessimisticLock);
  Lock("b", 10);
  stores_.locks["b"].set_primary_lock("q");
  stores_.replies["KvCheckTxnStatus"] = {CommittedAt(0), TxnAlive()};
  const GcRoundResult round = RunOk();
  EXPECT_THAT(stores_.calls, Contains("KvCheckTxnStatus p"));
  EXPECT_THAT(stores_.calls, Contains("KvCheckTxnStatus q"));
  EXPECT_EQ(At(10) - 1, stores_.safe_point);
  EXPECT_TRUE(stores_.locks.contains("b"));
  EXPECT_FALSE(stores_.locks.contains("a"));
  EXPECT_THAT(round.held_by, HasSubstr("transaction " + std::to_string(At(10))));
}

TEST_F(GcRoundsTest, AnExpiredAsyncCommitIsResolved) {
  Lock("a", 10);
  kvrpcpb::CheckTxnStatusResponse status;
  status.set_lock_ttl(100);
  *status.mutable_lock_info() = LockOf("p", At(10), 100);
  status.mutable_lock_info()->set_use_async_commit(true);
  status.mutable_lock_info()->set_min_commit_ts(At(12));
  status.mutable_lock_info()->add_secondaries("a");
  kvrpcpb::CheckSecondaryLocksResponse secondaries;
  *secondaries.add_locks() = LockOf("a", At(10), 100);
  secondaries.mutable_locks(0)->set_use_async_commit(true);
  secondaries.mutable_locks(0)->set_min_commit_ts(At(13));
  stores_.replies["KvCheckTxnStatus"] = {status.SerializeAsString()};
  stores_.replies["KvCheckSecondaryLocks"] = {secondaries.SerializeAsString()};
  EXPECT_EQ(1u, RunOk().locks_resolved);
  EXPECT_EQ(At(13), Last<kvrpcpb::ResolveLockRequest>("KvResolveLock").commit_version());
  EXPECT_EQ(At(kNowMs - kLifeTimeMs) + 1, stores_.safe_point);
}

TEST_F(GcRoundsTest, ALiveTransactionKeepsItsLocksAndHoldsGcBack) {
  Lock("a", 30);
  Lock("b", 20);
  Lock("z", 10);
  stores_.replies["KvCheckTxnStatus"] = {CommittedAt(0), TxnAlive(), CommittedAt(0)};
  const GcRoundResult round = RunOk();
  EXPECT_TRUE(round.is_raised);
  EXPECT_EQ(Timestamp(At(30) - 1), round.safe_point);
  EXPECT_EQ(At(30) - 1, stores_.safe_point);
  EXPECT_EQ("transaction " + std::to_string(At(30)) + ", which has a lock on key a", round.held_by);
  EXPECT_EQ(2u, round.locks_resolved);
  EXPECT_TRUE(stores_.locks.contains("a"));
  // Later pages are scanned only up to the lowered target.
  EXPECT_EQ(At(30) - 1, Last<kvrpcpb::ScanLockRequest>("KvScanLock").max_version());
}

TEST_F(GcRoundsTest, TheOldestLiveTransactionLimitsTheSafePoint) {
  Lock("a", 20);
  Lock("b", 30);
  Lock("z", 25);
  stores_.replies["KvCheckTxnStatus"] = {TxnAlive(), TxnAlive()};
  EXPECT_EQ(Timestamp(At(20) - 1), RunOk().safe_point);
  EXPECT_EQ(3u, stores_.locks.size());
}

TEST_F(GcRoundsTest, ALockWhosePrimaryMayBeInFlightCountsAsAlive) {
  Lock("a", 30);
  kvrpcpb::CheckTxnStatusResponse nothing;
  nothing.mutable_error()->mutable_txn_not_found()->set_start_ts(At(30));
  stores_.replies["KvCheckTxnStatus"] = {nothing.SerializeAsString()};
  EXPECT_EQ(Timestamp(At(30) - 1), RunOk().safe_point);
}

TEST_F(GcRoundsTest, ALiveTransactionBelowTheSafePointEndsTheRound) {
  stores_.safe_point = At(50);
  Lock("a", 30);
  stores_.replies["KvCheckTxnStatus"] = {TxnAlive()};
  const GcRoundResult round = RunOk();
  EXPECT_FALSE(round.is_raised);
  EXPECT_EQ(Timestamp(At(50)), round.safe_point);
  EXPECT_THAT(round.held_by, StartsWith("transaction"));
  EXPECT_THAT(stores_.calls, Not(Contains("UpdateGCSafePoint")));
}

TEST_F(GcRoundsTest, ManyLocksAreScannedInPages) {
  Make({.batch_locks = 2});
  for (const char* key : {"a", "b", "c", "d"}) Lock(key, 10);
  EXPECT_EQ(4u, RunOk().locks_resolved);
  EXPECT_THAT(stores_.calls, Contains(std::string("KvScanLock b") + '\0'));
  EXPECT_THAT(stores_.calls, Contains(std::string("KvScanLock d") + '\0'));
  EXPECT_THAT(stores_.locks, IsEmpty());
  EXPECT_EQ("UpdateGCSafePoint", stores_.calls.back());
}

TEST_F(GcRoundsTest, WaitsForLocksThatAreStillBeingWritten) {
  kvrpcpb::ScanLockResponse locked;
  *locked.mutable_error()->mutable_locked() = LockOf("a", At(10), 1);
  stores_.replies["KvScanLock"] = {locked.SerializeAsString(), locked.SerializeAsString()};
  EXPECT_TRUE(RunOk().is_raised);
  stores_.clock_ms += 1000;
  stores_.replies["KvScanLock"] = std::deque<FakeStores::Reply>(1000, locked.SerializeAsString());
  EXPECT_FALSE(Run());
  EXPECT_THAT(error_, HasSubstr("being written"));
}

TEST_F(GcRoundsTest, BothChildrenOfASplitRegionAreScanned) {
  stores_.one_region = true;
  EXPECT_EQ(1u, RunOk().regions);
  stores_.one_region = false;
  errorpb::Error split;
  *split.mutable_epoch_not_match()->add_current_regions() = stores_.Region(1);
  *split.mutable_epoch_not_match()->add_current_regions() = stores_.Region(2);
  stores_.replies["KvScanLock"] = {split};
  stores_.clock_ms += 1000;
  Lock("z", 10);
  const GcRoundResult round = RunOk();
  EXPECT_EQ(2u, round.regions);
  EXPECT_EQ(1u, round.locks_resolved);
}

TEST_F(GcRoundsTest, AnUnreachableRegionFailsTheRound) {
  // The first region responds normally and has a lock to resolve.
  Lock("a", 10);
  stores_.replies["KvScanLock"] = std::deque<FakeStores::Reply>(1000, ConnectionLost());
  kvrpcpb::ScanLockResponse first;
  *first.add_locks() = stores_.locks["a"];
  stores_.replies["KvScanLock"].push_front(first.SerializeAsString());
  EXPECT_FALSE(Run());
  EXPECT_THAT(error_, HasSubstr("resolving locks from key m"));
  EXPECT_THAT(error_, HasSubstr("the connection broke"));
  EXPECT_EQ(0u, stores_.safe_point);
  EXPECT_THAT(stores_.calls, Not(Contains("UpdateGCSafePoint")));
}

TEST_F(GcRoundsTest, ALockThatCannotBeResolvedFailsTheRound) {
  Lock("a", 10);
  kvrpcpb::ResolveLockResponse refused;
  refused.mutable_error()->set_abort("no");
  stores_.replies["KvResolveLock"] = {refused.SerializeAsString()};
  EXPECT_FALSE(Run());
  EXPECT_THAT(error_, HasSubstr("resolving locks from the first key"));
  EXPECT_EQ(0u, stores_.safe_point);

  // An unexpected error from the scan fails the round too.
  kvrpcpb::ScanLockResponse broken;
  broken.mutable_error()->set_abort("no such thing");
  stores_.replies["KvScanLock"] = {broken.SerializeAsString()};
  EXPECT_FALSE(Run());
  EXPECT_THAT(error_, HasSubstr("no such thing"));
  EXPECT_EQ(0u, stores_.safe_point);
}

TEST_F(GcRoundsTest, PlacementRequestsAreRetriedUntilTheTimeout) {
  stores_.replies["UpdateServiceGCSafePoint"] = {ConnectionLost(), ConnectionLost()};
  stores_.replies["UpdateGCSafePoint"] = {ConnectionLost()};
  EXPECT_TRUE(RunOk().is_raised);
  const std::uint64_t raised = stores_.safe_point;
  stores_.clock_ms += 1000;
  stores_.replies["GetGCSafePoint"] = std::deque<FakeStores::Reply>(1000, ConnectionLost());
  EXPECT_FALSE(Run());
  EXPECT_THAT(error_, HasSubstr("placement did not return the safe point in time"));
  EXPECT_THAT(error_, HasSubstr("the connection broke"));
  EXPECT_EQ(raised, stores_.safe_point);
}

TEST_F(GcRoundsTest, AStoppedRoundDoesNotAdvanceTheSafePoint) {
  bool is_closed = false;
  std::optional<Status> ended;
  rounds_->Run([&](const Result<GcRoundResult>& round) { ended = round.status(); });
  rounds_->Close([&] { is_closed = true; });
  EXPECT_FALSE(is_closed);
  world_.RunFor(Seconds(10));
  EXPECT_TRUE(is_closed);
  ASSERT_TRUE(ended);
  EXPECT_EQ(Code::kUnavailable, ended->code());
  EXPECT_EQ(0u, stores_.safe_point);
}

class GcCoordinatorTest : public GcRoundsTest {
 protected:
  std::size_t Rounds() { return static_cast<std::size_t>(std::ranges::count(stores_.calls, "ts")); }

  bool is_coordinator_ = true;
  std::size_t raised_ = 0;
  std::size_t failed_ = 0;
  GcCoordinator coordinator_{
      {.client = {.endpoints = {"s1"}, .timeout = Seconds(5)}},
      Seconds(60),
      {.is_coordinator = [this] { return is_coordinator_; },
       .on_round =
           [this](const Result<GcRoundResult>& round) { ++(round.ok() ? raised_ : failed_); }},
      stores_.Connector(),
      clock_,
      random_,
      executor_};
};

TEST_F(GcCoordinatorTest, RunsARoundEachIntervalWhileItIsTheCoordinator) {
  coordinator_.Start();
  world_.RunFor(Seconds(59));
  EXPECT_EQ(0u, Rounds());
  world_.RunFor(Seconds(2));
  EXPECT_EQ(1u, Rounds());
  is_coordinator_ = false;
  world_.RunFor(Seconds(180));
  EXPECT_EQ(1u, Rounds());
  is_coordinator_ = true;
  world_.RunFor(Seconds(60));
  EXPECT_EQ(2u, Rounds());
  EXPECT_EQ(2u, raised_);
}

TEST_F(GcCoordinatorTest, ContinuesAfterAFailure) {
  stores_.replies["GetGCSafePoint"] = std::deque<FakeStores::Reply>(1000, ConnectionLost());
  coordinator_.Start();
  world_.RunFor(Seconds(70));
  EXPECT_EQ(1u, failed_);
  stores_.replies.clear();
  world_.RunFor(Seconds(60));
  EXPECT_EQ(1u, raised_);
}

TEST_F(GcCoordinatorTest, StopsBetweenRoundsAndWithinOne) {
  coordinator_.Start();
  world_.RunFor(Seconds(61));
  coordinator_.Stop();
  world_.RunFor(Seconds(600));
  EXPECT_EQ(1u, Rounds());

  stores_.replies["GetGCSafePoint"] = std::deque<FakeStores::Reply>(1000, ConnectionLost());
  stores_.calls.clear();
  GcCoordinator other({.client = {.endpoints = {"s1"}}}, Seconds(60),
                      {.is_coordinator = [] { return true; },
                       .on_round = [this](const Result<GcRoundResult>&) { ++failed_; }},
                      stores_.Connector(), clock_, random_, executor_);
  other.Start();
  world_.RunFor(Seconds(61));
  EXPECT_EQ(1u, Rounds());
  other.Stop();
  stores_.replies.clear();
  world_.RunFor(Seconds(600));
  EXPECT_EQ(1u, Rounds());
  EXPECT_EQ(0u, failed_);
}

}  // namespace
}  // namespace rutile::client
