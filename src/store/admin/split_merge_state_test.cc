#include "store/admin/split_merge_state.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class SplitMergeStateTest : public testing::LonePeer {
 protected:
  SplitMergeStateTest() { Lead(); }

  SplitMergeState state_{Index()};
  const std::vector<Region> children_{{.id = RegionId(8)}};
};

TEST_F(SplitMergeStateTest, TheLeaseIsSuspendedFromTheCommitOfASplitUntilItIsApplied) {
  state_.OnSplitProposed(Propose(), Now());
  EXPECT_FALSE(state_.IsSplitting(raft_.tail()));
  Persist();
  Acknowledge(2);
  EXPECT_TRUE(state_.IsSplitting(raft_.tail()));
  Apply();
  EXPECT_FALSE(state_.IsSplitting(raft_.tail()));
}

TEST_F(SplitMergeStateTest, ASplitWaitsALimitedTimeForFollowersToGetThePreviousOne) {
  state_.OnSplitProposed(Replicate(), Now());
  EXPECT_EQ(Code::kUnavailable, state_.CheckSplit(region_, raft_, Now()).code());
  EXPECT_TRUE(state_.CheckSplit(region_, raft_, Now() + Seconds(11)).ok());
  Acknowledge(3);
  EXPECT_TRUE(state_.CheckSplit(region_, raft_, Now()).ok());
}

TEST_F(SplitMergeStateTest, AnUnappliedMergeStepMayPrepareAMerge) {
  state_.OnMergeProposed(Propose());
  EXPECT_TRUE(state_.MayHavePendingMerge(raft_));
  Replicate();
  EXPECT_FALSE(state_.MayHavePendingMerge(raft_));
}

TEST_F(SplitMergeStateTest, ChildrenAreReportedOnlyWhenTheSplitIsDurable) {
  state_.HoldUntilDurable(Propose().index);
  ASSERT_TRUE(state_.AddUpdate({std::make_shared<const Region>(region_), children_}));
  EXPECT_TRUE(state_.TakeReport(raft_.tail(), /*is_stopped=*/false).empty());
  Persist();
  EXPECT_EQ(children_, state_.TakeReport(raft_.tail(), /*is_stopped=*/false).children);
  EXPECT_TRUE(state_.unreported().empty());
}

TEST_F(SplitMergeStateTest, LeaderlessChildrenAreReturnedOnceAndOnlyWhileTheyAreNew) {
  state_.RememberLeaderless(children_, Now());
  EXPECT_EQ(1u, state_.TakeLeaderless(Now()).size());
  EXPECT_TRUE(state_.TakeLeaderless(Now()).empty());
  state_.RememberLeaderless(children_, Now());
  EXPECT_TRUE(state_.TakeLeaderless(Now() + Seconds(3)).empty());
}

TEST_F(SplitMergeStateTest, AReplayIsRequiredOnlyWhileItIsPossible) {
  state_.RequireReplay(Propose().index);
  EXPECT_TRUE(state_.MustReplay(raft_, /*is_apply_stuck=*/false));
  EXPECT_FALSE(state_.MustReplay(raft_, /*is_apply_stuck=*/true));
  Replicate();
  EXPECT_FALSE(state_.MustReplay(raft_, /*is_apply_stuck=*/false));
}

}  // namespace
}  // namespace rutile::store
