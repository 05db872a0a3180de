#include "kv/timestamp/timestamp_verifier.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <variant>

#include "store/busy_backoff.h"
#include "store/testing/simulated_stores.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;

// The test plays both the oracle and the call that is retried.
class TimestampVerifierTest : public store::testing::SimulatedStores {
 protected:
  static constexpr Timestamp kAhead{std::uint64_t{1} << 60};

  void SetUp() override {
    SimulatedStores::SetUp();
    if (IsSkipped()) return;
    Begin(1);
    ServeAt(AwaitLeaderOf(0));
  }
  void ServeAt(std::size_t i) {
    clock_ = &store(i).clock();
    limit_ = std::make_unique<MaxTsLimit>(
        store(i).clock(), processes_[i].machine->NewExecutor("verifier"),
        [this](TimestampDone done) { oracle_request_ = std::move(done); }, MaxTsLimit::Options());
    verifier_ = std::make_unique<TimestampVerifier>(store(i), *limit_);
  }
  store::RegionError CallWithoutOracle() {
    return std::get<store::RegionError>(Call(Seconds(5), Status(Code::kUnavailable, "no leader")));
  }
  // Starts a call at kAhead and lets the oracle answer with `fresh` one second later.
  TxnReply<Duration> Call(Duration time_limit, Result<Timestamp> fresh) {
    EXPECT_FALSE(verifier_->Allows(kAhead));
    if (time_limit != Duration::zero()) header_.context.deadline = clock_->Now() + time_limit;
    std::optional<TxnReply<Duration>> reply;
    verifier_->VerifyAndRetry<Duration>(
        kAhead, [&](TxnReply<Duration> got) { reply = std::move(got); }, this,
        &TimestampVerifierTest::ReplyWithTimeLimit, header_);
    world_.RunFor(Seconds(1));
    EXPECT_FALSE(reply);
    oracle_request_(std::move(fresh));
    world_.RunFor(Seconds(1));
    return reply.value();
  }
  void ReplyWithTimeLimit(const store::RequestHeader& header, TxnDone<Duration> done) {
    done(header.context.has_deadline() ? header.context.deadline - clock_->Now() : Duration());
  }

  store::RequestHeader header_{.region = RegionOf(0)};
  const Clock* clock_ = nullptr;
  TimestampDone oracle_request_;
  std::unique_ptr<MaxTsLimit> limit_;
  std::unique_ptr<TimestampVerifier> verifier_;
};

TEST_F(TimestampVerifierTest, AConfirmedCallIsRetriedWithItsRemainingTime) {
  const Duration left = std::get<Duration>(Call(Seconds(5), kAhead));
  EXPECT_LE(left, Seconds(4));
  EXPECT_GT(left, Seconds(3));
  EXPECT_TRUE(verifier_->Allows(kAhead));
}

TEST_F(TimestampVerifierTest, ACallWithoutATimeLimitDoesNotGetOne) {
  EXPECT_EQ(std::get<Duration>(Call(Duration::zero(), kAhead)), Duration::zero());
}

TEST_F(TimestampVerifierTest, ACallThatTimedOutIsNotRetried) {
  const auto error = std::get<store::RegionError>(Call(Milliseconds(500), kAhead));
  EXPECT_EQ(std::get<store::ServerIsBusy>(error).reason, store::DeadlineExceededError().reason);
}

TEST_F(TimestampVerifierTest, ATimestampAheadOfTheOracleIsRejected) {
  EXPECT_EQ(std::get<Status>(Call(Seconds(5), Timestamp(1))).code(), Code::kInvalidArgument);
}

TEST_F(TimestampVerifierTest, AnUnreachableOracleMakesTheClientRetry) {
  EXPECT_EQ(std::get<store::ServerIsBusy>(CallWithoutOracle()).backoff, store::kBusyBackoff);
}

TEST(HighestTimestamp, TheMaximumIsSkipped) {
  EXPECT_EQ(HighestTimestamp({Timestamp(3), mvcc::kMaxTimestamp, Timestamp(2)}), Timestamp(3));
  EXPECT_TRUE(HighestTimestamp({mvcc::kMaxTimestamp}).IsZero());
}

}  // namespace

}  // namespace rutile::kv
