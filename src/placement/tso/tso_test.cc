#include "placement/tso/tso.h"

#include <gmock/gmock.h>

#include "codec/cluster_history.h"
#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

class TsoTest : public PlacementFixture {
 protected:
  TsoTest() { clock_sync_.Establish(ManualClock::kStartMs); }

  void Request(std::uint32_t count = 1) {
    tso_.GetTimestamps(count, [this](Result<Timestamp> r) { results_.push_back(std::move(r)); });
  }

  Tso tso_{group_, leadership_, clock_sync_, clock_, executor_};
  std::vector<Result<Timestamp>> results_;
};

TEST_F(TsoTest, GrantsNothingBeforeItsBoundIsCommitted) {
  group_.Apply(RaiseTimestampBound{1});
  Request();
  Request(5);
  EXPECT_TRUE(results_.empty());
  EXPECT_EQ(group_.proposals().size(), 1U);
  group_.CommitAll();
  ASSERT_EQ(results_.size(), 2U);
  EXPECT_EQ(results_[1].value().Compose(), results_[0].value().Compose() + 5);
  EXPECT_LT(results_[1].value().physical_ms, group_.View()->timestamp_bound_ms);
}

TEST_F(TsoTest, RecordsTheStartOfTheHistoryBeforeTheFirstTimestamp) {
  Request();
  group_.CommitAll();
  ASSERT_EQ(results_.size(), 1U);
  const EtcdKeyValuePtr start = group_.View()->etcd.Find(codec::kHistoryStartKey);
  ASSERT_NE(start, nullptr);
  EXPECT_EQ(start->value, std::to_string(results_[0].value().Compose() - 1));
}

TEST_F(TsoTest, NewLeaderStartsAtThePersistedBound) {
  const std::uint64_t bound_ms = clock_.WallMillis() + 60'000;
  group_.Apply(RaiseTimestampBound{bound_ms});
  Request();
  group_.CommitAll();
  ASSERT_EQ(results_.size(), 1U);
  EXPECT_GE(results_[0].value().physical_ms, bound_ms);
  EXPECT_EQ(group_.View()->etcd.Find(codec::kHistoryStartKey), nullptr);
}

TEST_F(TsoTest, WaitingRequestFailsAsSoonAsTheLeaderStepsDown) {
  Request();
  group_.StepDown();
  ASSERT_EQ(results_.size(), 1U);
  EXPECT_EQ(results_[0].status().code(), Code::kUnavailable);
}

TEST_F(TsoTest, TimestampsLagTheClockWhileCommitsTakeLongerThanTheWindow) {
  const auto commit_slowly = [this] {
    machine_clock_.Advance(Seconds(4));
    group_.CommitPending();
  };
  Request();
  commit_slowly();
  EXPECT_TRUE(results_.empty()) << "a single stall causes no old timestamp";
  commit_slowly();
  ASSERT_EQ(results_.size(), 1U);
  machine_clock_.Advance(Seconds(1));
  Request();
  ASSERT_EQ(results_.size(), 2U);
  EXPECT_GT(results_[1].value(), results_[0].value());
  EXPECT_LT(results_[1].value().physical_ms, group_.View()->timestamp_bound_ms);

  commit_slowly();
  machine_clock_.Advance(Seconds(60));
  Request();
  EXPECT_EQ(results_.size(), 2U) << "the last bound is too old";
  group_.CommitAll();
  ASSERT_EQ(results_.size(), 3U);
  EXPECT_EQ(results_[2].value().physical_ms, clock_.WallMillis());
}

TEST_F(TsoTest, RejectsCountsOutOfRange) {
  Request(0);
  Request(Timestamp::kMaxLogical + 1);
  ASSERT_EQ(results_.size(), 2U);
  for (const auto& result : results_) EXPECT_EQ(result.status().code(), Code::kInvalidArgument);
}

}  // namespace
}  // namespace rutile::placement
