#include "kv/timestamp/timestamp_verifier.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <variant>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;

// The test plays both the oracle and the call that is retried.
class TimestampVerifierTest : public ::testing::Test {
 protected:
  static constexpr Timestamp kAhead{std::uint64_t{1} << 60};

  // Starts a call at kAhead and lets the oracle answer with `fresh` one second later.
  TxnReply<Duration> Call(Duration time_limit, Result<Timestamp> fresh) {
    EXPECT_FALSE(verifier_.Allows(kAhead));
    std::optional<TxnReply<Duration>> reply;
    verifier_.VerifyAndRetry<Duration>(
        kAhead, [&](TxnReply<Duration> got) { reply = std::move(got); }, this,
        &TimestampVerifierTest::ReplyWithTimeLimit, {.time_limit = time_limit});
    world_.RunFor(Seconds(1));
    EXPECT_FALSE(reply);
    oracle_request_(std::move(fresh));
    world_.RunFor(Seconds(1));
    return reply.value();
  }
  void ReplyWithTimeLimit(const store::RequestHeader& header, TxnDone<Duration> done) {
    done(header.time_limit);
  }

  sim::World world_{1};
  sim::SimClock clock_{world_, {}};
  sim::SimExecutor executor_{world_, clock_, "verifier"};
  TimestampDone oracle_request_;
  MaxTsLimit limit_{
      clock_, executor_, [this](TimestampDone done) { oracle_request_ = std::move(done); }, {}};
  TimestampVerifier verifier_{clock_, limit_};
};

TEST_F(TimestampVerifierTest, AConfirmedCallIsRetriedWithItsRemainingTime) {
  const Duration left = std::get<Duration>(Call(Seconds(5), kAhead));
  EXPECT_LE(left, Seconds(4));
  EXPECT_GT(left, Seconds(3));
  EXPECT_TRUE(verifier_.Allows(kAhead));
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
  const auto error =
      std::get<store::RegionError>(Call(Seconds(5), Status(Code::kUnavailable, "no leader")));
  EXPECT_EQ(std::get<store::ServerIsBusy>(error).backoff, store::kBusyBackoff);
}

TEST(HighestTimestamp, TheMaximumIsSkipped) {
  EXPECT_EQ(HighestTimestamp({Timestamp(3), mvcc::kMaxTimestamp, Timestamp(2)}), Timestamp(3));
  EXPECT_TRUE(HighestTimestamp({mvcc::kMaxTimestamp}).IsZero());
}

}  // namespace

}  // namespace rutile::kv
