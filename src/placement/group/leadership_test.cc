#include "placement/group/leadership.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

class LeadershipTest : public PlacementFixture {
 protected:
  void Confirm() {
    leadership_.Confirm([this](Result<Leadership::Confirmation> r) { result_ = std::move(r); });
  }

  std::optional<Result<Leadership::Confirmation>> result_;
};

TEST_F(LeadershipTest, ValidLeaseNeedsNoReadIndexRound) {
  Confirm();
  ASSERT_TRUE(result_ && result_->ok());
  EXPECT_EQ(result_->value().lease_until, Instant::max());
}

TEST_F(LeadershipTest, ExpiredLeaseNeedsAReadIndexRound) {
  group_.SetLease(clock_.Now());
  Confirm();
  EXPECT_FALSE(result_);
  group_.FinishRounds();
  ASSERT_TRUE(result_ && result_->ok());
  EXPECT_FALSE(result_->value().lease_until);
}

TEST_F(LeadershipTest, RoundThatEndsInAnotherTermConfirmsNothing) {
  group_.SetLease(std::nullopt);
  Confirm();
  group_.Elect();
  group_.FinishRounds();
  ASSERT_TRUE(result_);
  EXPECT_EQ(result_->status().code(), Code::kUnavailable);
}

TEST_F(LeadershipTest, FollowerNamesTheLeader) {
  group_.StepDown();
  Confirm();
  ASSERT_TRUE(result_);
  EXPECT_EQ(result_->status().message(), "not leader of placement; the leader is n2 at n2:1");
}

}  // namespace
}  // namespace rutile::placement
