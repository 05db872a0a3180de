#include "kv/timestamp/max_ts_limit.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "env/sim/machine.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"
#include "kv/testing/lock_clients.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr char kTooFarAhead[] = "invalid max_ts update";

Timestamp PlusSeconds(Timestamp timestamp, std::uint64_t seconds) {
  return Timestamp(timestamp.value() + ((seconds * 1000) << mvcc::kLogicalBits));
}

// The test plays the oracle: requests to it wait until the test answers them.
class MaxTsLimitTest : public ::testing::Test {
 protected:
  using Verdict = std::shared_ptr<std::string>;

  void SetUp() override {
#ifdef RUTILE_THREAD_SANITIZER
    GTEST_SKIP() << "a simulated world has one thread";
#endif
    machine_ =
        std::make_unique<sim::Machine>(world_, network_, StoreId(1), sim::Machine::Options{});
    machine_->Boot();
    limit_ = std::make_unique<MaxTsLimit>(
        machine_->clock(), machine_->NewExecutor("limit"),
        [this](TimestampDone done) { requests_.push_back(std::move(done)); },
        MaxTsLimit::Options{.max_waiters = 2});
  }

  // Returns a timestamp `seconds` after an arbitrary origin, unrelated to the wall clock.
  static Timestamp At(std::uint64_t seconds) {
    return PlusSeconds(Timestamp(std::uint64_t{1} << 60), seconds);
  }
  Verdict Verify(Timestamp timestamp) {
    auto verdict = std::make_shared<std::string>("waits");
    limit_->Verify(timestamp, [verdict](const Status& status) { *verdict = status.ToString(); });
    world_.RunFor(Milliseconds(10));
    return verdict;
  }
  void AnswerWith(Result<Timestamp> fresh) {
    world_.RunFor(Milliseconds(10));
    ASSERT_EQ(1u, requests_.size());
    TimestampDone done = std::move(requests_.front());
    requests_.pop_front();
    done(std::move(fresh));
    world_.RunFor(Milliseconds(10));
  }
  void Observe(Timestamp fresh) {
    limit_->ObservedSource()([](const Result<Timestamp>&) {});
    AnswerWith(fresh);
  }
  static Status Unreachable() { return Status(Code::kUnavailable, "no leader"); }

  sim::World world_{1};
  sim::SimNetwork network_{world_};
  std::unique_ptr<sim::Machine> machine_;
  std::deque<TimestampDone> requests_;
  std::unique_ptr<MaxTsLimit> limit_;
};

TEST_F(MaxTsLimitTest, AnObservedTimestampIsNotDeliveredOnTheOraclesThread) {
  bool is_delivered = false;
  limit_->ObservedSource()([&](const Result<Timestamp>&) { is_delivered = true; });
  requests_.front()(At(0));
  EXPECT_FALSE(is_delivered);
  world_.RunFor(Milliseconds(10));
  EXPECT_TRUE(is_delivered);
}

TEST_F(MaxTsLimitTest, TheLimitIsExactlyTheDriftAboveTheOracle) {
  const Verdict at_limit = Verify(At(60));
  AnswerWith(At(0));
  EXPECT_EQ("OK", *at_limit);
  EXPECT_FALSE(limit_->Allows(At(60).Next()));
  const Verdict beyond = Verify(At(60).Next());
  AnswerWith(At(0));
  EXPECT_THAT(*beyond, HasSubstr("InvalidArgument: invalid max_ts update"));
}

TEST_F(MaxTsLimitTest, TheOracleIsAskedOnlyWhenTimestampsApproachTheLimit) {
  Observe(At(0));
  EXPECT_TRUE(limit_->Allows(At(30)));
  world_.RunFor(Seconds(1));
  EXPECT_TRUE(requests_.empty());
  EXPECT_TRUE(limit_->Allows(At(31)));
  EXPECT_TRUE(limit_->Allows(At(32)));
  AnswerWith(At(32));
  EXPECT_TRUE(limit_->Allows(At(61)));
}

TEST_F(MaxTsLimitTest, AnOlderAnswerOfTheOracleRejectsNothing) {
  const Verdict first = Verify(At(0)), after_jump = Verify(At(3600));
  AnswerWith(At(1));
  EXPECT_EQ("OK", *first);
  EXPECT_EQ("waits", *after_jump);
  AnswerWith(At(3601));
  EXPECT_EQ("OK", *after_jump);
}

TEST_F(MaxTsLimitTest, TheLimitDoesNotOutrunAnOracleThatStandsStill) {
  Observe(At(0));
  world_.RunFor(Seconds(600));
  EXPECT_FALSE(limit_->Allows(At(100)));
  const Verdict verdict = Verify(At(100));
  AnswerWith(At(0).Next());
  EXPECT_THAT(*verdict, HasSubstr(kTooFarAhead));
}

TEST_F(MaxTsLimitTest, WithoutTheOracleTheLimitFollowsTheMonotonicClock) {
  Observe(At(0));
  world_.RunFor(Seconds(600));
  machine_->clock().JumpWall(86'400'000);
  const Verdict plausible = Verify(At(600));
  AnswerWith(Unreachable());
  EXPECT_EQ("OK", *plausible);
  const Verdict implausible = Verify(At(700));
  AnswerWith(Unreachable());
  EXPECT_THAT(*implausible, HasSubstr("Unavailable: cannot check timestamp"));
}

TEST_F(MaxTsLimitTest, AStoreThatHasNeverReachedTheOracleAsksClientsToRetry) {
  const Verdict verdict = Verify(At(0));
  AnswerWith(Unreachable());
  EXPECT_THAT(*verdict, HasSubstr("Unavailable"));
  EXPECT_FALSE(limit_->Allows(At(0)));
}

TEST_F(MaxTsLimitTest, TheNumberOfWaitersIsBounded) {
  const Verdict first = Verify(At(0)), second = Verify(At(0));
  EXPECT_THAT(*Verify(At(0)), HasSubstr("Unavailable: too many requests"));
  AnswerWith(At(1));
  EXPECT_EQ("OK", *first);
  EXPECT_EQ("OK", *second);
}

TEST_F(MaxTsLimitTest, AFollowersTimestampIsComparedWithAnEstimate) {
  Observe(At(0));
  world_.RunFor(Seconds(600));
  EXPECT_TRUE(limit_->AllowsFromFollower(At(600)));
  EXPECT_FALSE(limit_->AllowsFromFollower(At(3600)));
  AnswerWith(At(3601));
  EXPECT_TRUE(limit_->AllowsFromFollower(At(3600)));
}

TEST_F(MaxTsLimitTest, ReadAdmissionRejectsMalformedInputAndFutureTimestamps) {
  Observe(At(0));
  txn::ConcurrencyManager concurrency;
  TxnReadAdmission admission(concurrency, *limit_);
  const auto admit = [&](Timestamp at) {
    return admission.Admit(RegionId(2), Encode(ReadIndexContext{.at = at}));
  };
  EXPECT_EQ("", admission.Admit(RegionId(2), "nonsense"));
  EXPECT_EQ("", admit(At(3600)));
  EXPECT_NE("", admit(mvcc::kMaxTimestamp));
  EXPECT_TRUE(concurrency.max_ts().IsZero());
  EXPECT_NE("", admit(At(1)));
  EXPECT_EQ(At(1), concurrency.max_ts());
}

class ClientTimestamps : public testing::LockClients {
 protected:
  // Returns the error of a call, or "ok".
  template <class T, class Component, class... Params, class... Args>
  std::string ErrorOf(
      void (Component::*call)(const store::RequestHeader&, Params...),
      // NOLINTNEXTLINE(performance-unnecessary-value-param): only some calls take ownership.
      Args... args) {
    std::optional<std::string> error;
    (kv().*call)(Header(), std::move(args)..., TxnDone<T>([&error](const TxnReply<T>& reply) {
                   error = "ok";
                   if (const auto* status = std::get_if<Status>(&reply)) error = status->ToString();
                   if (const auto* region = std::get_if<store::RegionError>(&reply)) {
                     error = ToString(*region);
                   }
                 }));
    world_.RunUntil([&] { return error.has_value(); }, Seconds(10));
    return error.value_or("no answer");
  }

  // Checks that no store would commit in the future, and that a commit is visible immediately.
  void ExpectCommitsAreVisible() {
    for (const auto& one : kv_) EXPECT_LT(one->concurrency().max_ts(), Now());
    const auto outcome = Must(Await(&TxnKv::Prewrite, OnePhase({Key("later")}, "1")));
    EXPECT_FALSE(outcome.one_pc_commit_ts.IsZero());
    EXPECT_EQ("1", Read(Key("later"), Now()));
  }
  Timestamp Tomorrow() { return PlusSeconds(Now(), 86'400); }
  void JumpOracle(std::uint64_t seconds) { count_ += PlusSeconds({}, seconds).value(); }
  static store::RequestHeader FollowerHeader() {
    store::RequestHeader header = Header();
    header.from_follower = true;
    return header;
  }
};

TEST_F(ClientTimestamps, ReadsFarAheadOfTheOracleAreRejected) {
  const mvcc::View view{.at = Tomorrow()};
  EXPECT_THAT(Read(Key("a"), view.at), HasSubstr(kTooFarAhead));
  EXPECT_THAT(ErrorOf<TxnKv::Items>(&TxnKv::BatchGet, std::vector<std::string>(), view),
              HasSubstr(kTooFarAhead));
  EXPECT_THAT(ErrorOf<TxnKv::Items>(&TxnKv::Scan, TxnScan{.start = Key(""), .limit = 1}, view),
              HasSubstr(kTooFarAhead));
  TxnKv::Walker walker = [](const auto&, const auto&, const auto&) -> Result<bool> { return true; };
  EXPECT_THAT(ErrorOf<Walked>(&TxnKv::Walk, KeyRange{.lower = Key("")}, view, std::move(walker)),
              HasSubstr(kTooFarAhead));
  EXPECT_THAT(ErrorOf<std::vector<mvcc::KeyIsLocked>>(
                  &TxnKv::ScanLocks, mvcc::LockScan{.latest = Timestamp(std::uint64_t{1} << 63)}),
              HasSubstr(kTooFarAhead));
  const std::size_t leader = std::exchange(leader_, (leader_ + 1) % kStores);
  EXPECT_THAT(Read(Key("a"), view.at, FollowerHeader()), HasSubstr(kTooFarAhead));
  leader_ = leader;
  ExpectCommitsAreVisible();
}

TEST_F(ClientTimestamps, LocksFarAheadOfTheOracleAreRejected) {
  using Prewrite = txn::PrewriteRequest;
  for (const auto field :
       {&Prewrite::start_ts, &Prewrite::for_update_ts, &Prewrite::min_commit_ts}) {
    Prewrite request = OnePhase({Key("a")}, "1");
    request.*field = Tomorrow();
    EXPECT_THAT(ErrorOf<txn::PrewriteOutcome>(&TxnKv::Prewrite, request), HasSubstr(kTooFarAhead));
  }
  using Lock = txn::PessimisticLockRequest;
  for (const auto field : {&Lock::start_ts, &Lock::for_update_ts, &Lock::min_commit_ts}) {
    Lock lock{.keys = {{.key = Key("a")}},
              .primary = Key("a"),
              .start_ts = Now(),
              .for_update_ts = Now()};
    lock.*field = Tomorrow();
    EXPECT_THAT(
        ErrorOf<txn::PessimisticLockOutcome>(&TxnKv::PessimisticLock, LockRequest{.lock = lock}),
        HasSubstr(kTooFarAhead));
  }
  EXPECT_THAT(Must(Await(&TxnKv::ScanLocks, mvcc::LockScan())), IsEmpty());
  ExpectCommitsAreVisible();
}

TEST_F(ClientTimestamps, StatusChecksFarAheadOfTheOracleAreRejected) {
  using Check = txn::StatusRequest;
  for (const auto field : {&Check::start_ts, &Check::caller_start_ts, &Check::current_ts}) {
    Check request{.primary = Key("a"), .start_ts = Now()};
    request.*field = Tomorrow();
    EXPECT_THAT(ErrorOf<txn::StatusOutcome>(&TxnKv::CheckStatus, request), HasSubstr(kTooFarAhead));
  }
  EXPECT_THAT(ErrorOf<txn::Outcome>(&TxnKv::Cleanup, txn::RollbackRequest{.keys = {Key("a")},
                                                                          .start_ts = Tomorrow()}),
              HasSubstr(kTooFarAhead));
  EXPECT_THAT(ErrorOf<txn::SecondaryLocksOutcome>(
                  &TxnKv::CheckSecondaryLocks,
                  txn::SecondaryLocksRequest{.keys = {Key("a")}, .start_ts = Tomorrow()}),
              HasSubstr(kTooFarAhead));
  ExpectCommitsAreVisible();
}

TEST_F(ClientTimestamps, CommitTimestampsFarAheadOfTheOracleAreRejected) {
  const Timestamp version = Now(), start = Now();
  Must(Await(&TxnKv::Prewrite, Puts({Key("a")}, "1", start)));
  for (const Timestamp commit : {Tomorrow(), mvcc::kMaxTimestamp}) {
    EXPECT_THAT(ErrorOf<txn::Outcome>(
                    &TxnKv::Commit,
                    txn::CommitRequest{.keys = {Key("a")}, .start_ts = start, .commit_ts = commit}),
                HasSubstr(kTooFarAhead));
    EXPECT_THAT(
        ErrorOf<txn::HeartbeatOutcome>(
            &TxnKv::Heartbeat,
            txn::HeartbeatRequest{.primary = Key("a"), .start_ts = start, .min_commit_ts = commit}),
        HasSubstr(kTooFarAhead));
    txn::PrewriteRequest one_phase = OnePhase({Key("b")}, "1");
    one_phase.min_commit_ts = commit;
    EXPECT_THAT(ErrorOf<txn::PrewriteOutcome>(&TxnKv::Prewrite, one_phase),
                HasSubstr(kTooFarAhead));
    const RegionFlashback::Request flashback{.lower = Key(""),
                                             .upper = Key("z"),
                                             .version = version,
                                             .start_ts = start,
                                             .commit_ts = commit};
    EXPECT_THAT(ErrorOf<FlashbackDone>(&TxnKv::Flashback, flashback), HasSubstr(kTooFarAhead));
  }
  ExpectCommitsAreVisible();
}

TEST_F(ClientTimestamps, TheLatestTimestampIsServedAndRaisesNothing) {
  Write({Key("a")}, "1");
  EXPECT_EQ("1", Read(Key("a"), mvcc::kMaxTimestamp));
  EXPECT_EQ("ok",
            ErrorOf<txn::StatusOutcome>(&TxnKv::CheckStatus,
                                        txn::StatusRequest{.primary = Key("a"),
                                                           .start_ts = Now(),
                                                           .caller_start_ts = mvcc::kMaxTimestamp,
                                                           .current_ts = mvcc::kMaxTimestamp}));
  ExpectCommitsAreVisible();
}

TEST_F(ClientTimestamps, ReadsAreServedAfterTheOracleHasJumped) {
  Write({Key("a")}, "1");
  JumpOracle(86'400);
  const Timestamp at = Now();
  EXPECT_EQ("1", Read(Key("a"), at));
  EXPECT_GE(kv().concurrency().max_ts(), at);
}

TEST_F(ClientTimestamps, AnIdleLeaderAdmitsAFollowersRead) {
  Write({Key("a")}, "1");
  world_.RunFor(Seconds(70));
  const std::size_t leader = std::exchange(leader_, (leader_ + 1) % kStores);
  const Timestamp at = Now();
  EXPECT_EQ("1", Read(Key("a"), at, FollowerHeader()));
  EXPECT_GE(kv_[leader]->concurrency().max_ts(), at);
}

TEST_F(ClientTimestamps, AStoreCutOffFromTheOracleServesThePresentOnly) {
  Write({Key("a")}, "1");
  has_oracle_ = false;
  world_.RunFor(Seconds(70));
  EXPECT_EQ("1", Read(Key("a"), Now()));
  EXPECT_THAT(Read(Key("a"), Tomorrow()), HasSubstr("cannot check timestamp"));
  EXPECT_LT(kv().concurrency().max_ts(), Now());
}

TEST_F(ClientTimestamps, AStatusCheckMakesALatePrewriteFallBackToTwoPhases) {
  txn::PrewriteRequest late = Async({Key("a"), Key("b")}, "1");
  late.max_commit_ts = PlusSeconds(late.start_ts, 1);
  txn::PrewriteRequest first = late;
  first.mutations.pop_back();
  late.mutations.erase(late.mutations.begin());
  world_.RunFor(Milliseconds(100));
  EXPECT_FALSE(Must(Await(&TxnKv::Prewrite, first)).min_commit_ts.IsZero());
  world_.RunFor(Seconds(4));
  Must(Await(
      &TxnKv::CheckStatus,
      txn::StatusRequest{.primary = Key("a"), .start_ts = late.start_ts, .current_ts = Now()}));
  EXPECT_TRUE(Must(Await(&TxnKv::Prewrite, late)).min_commit_ts.IsZero());
}

}  // namespace
}  // namespace rutile::kv
