#include "transfer/copy/follow/follow_status.h"

#include <gtest/gtest.h>

#include <optional>

namespace rutile::copy {
namespace {

State FollowingAt(const Position& position) {
  return {.follow = FollowState{.position = position, .lag_ms = 300, .updated_at_ms = 5000}};
}

TEST(FollowStatus, TheLagGrowsWhileTheStateIsNotUpdated) {
  const State state = FollowingAt({.checkpoint = 10, .pending = 10});
  const FollowStatus status = FollowStatusOf(state, 7000);
  EXPECT_EQ(status.phase, FollowStatus::Phase::kFollowing);
  EXPECT_EQ(status.timestamp, 10U);
  EXPECT_EQ(status.pending, 0U);
  EXPECT_TRUE(status.is_consistent);
  EXPECT_EQ(status.lag, Milliseconds(2300));
  EXPECT_EQ(FollowStatusOf(state, 4000).lag, Milliseconds(300));  // The clock was set back.
}

TEST(FollowStatus, ItShowsAnUnfinishedWriteAndAnInconsistentDestination) {
  const FollowStatus status =
      FollowStatusOf(FollowingAt({.checkpoint = 10, .pending = 12, .consistent_from = 11}), 5000);
  EXPECT_EQ(status.pending, 12U);
  EXPECT_FALSE(status.is_consistent);
}

TEST(FollowStatus, TheInitialCopyAndALiveFeedHaveNoTimestamp) {
  State copying = FollowingAt({.checkpoint = 10});
  copying.segments.emplace_back();
  EXPECT_EQ(FollowStatusOf(copying, 5000).phase, FollowStatus::Phase::kCopying);
  for (const State& state : {copying, FollowingAt({})}) {
    const FollowStatus status = FollowStatusOf(state, 5000);
    EXPECT_EQ(status.timestamp, 0U);
    EXPECT_EQ(status.lag, std::nullopt);
    EXPECT_FALSE(status.is_consistent);
  }
}

}  // namespace
}  // namespace rutile::copy
