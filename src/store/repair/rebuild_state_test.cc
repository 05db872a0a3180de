#include "store/repair/rebuild_state.h"

#include <gtest/gtest.h>

#include <cstdint>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class RebuildStateTest : public testing::LonePeer {
 protected:
  bool Permit(std::uint64_t peer, std::uint64_t number, Duration after = {}) {
    return state_.Permit({region_.id, PeerId(peer), number}, region_, MakeLeaderView(raft_),
                         liveness_, Now() + after);
  }

  RebuildState state_;
};

TEST_F(RebuildStateTest, TheLeaderPermitsOnePeerAtATime) {
  Lead();
  EXPECT_TRUE(Permit(2, 1));
  EXPECT_FALSE(Permit(3, 1));
  EXPECT_TRUE(Permit(3, kIntactCopyQuery));
  EXPECT_TRUE(Permit(2, 3));
  EXPECT_TRUE(Permit(3, 1, Seconds(20)));
}

TEST_F(RebuildStateTest, ADamagedLeaderPermitsNothing) {
  Lead();
  state_.SetDataState(DataState::kDamaged);
  EXPECT_FALSE(Permit(2, 1));
  EXPECT_FALSE(Permit(2, kIntactCopyQuery));
}

TEST_F(RebuildStateTest, OnlyThePermitForTheLastQueryCounts) {
  EXPECT_FALSE(state_.NextQuery(/*may_rebuild=*/false, random_));
  state_.SetDataState(DataState::kDamaged);
  EXPECT_EQ(kIntactCopyQuery, state_.NextQuery(/*may_rebuild=*/false, random_));
  const std::uint64_t first = state_.NextQuery(/*may_rebuild=*/true, random_).value();
  const std::uint64_t second = state_.NextQuery(/*may_rebuild=*/true, random_).value();
  EXPECT_FALSE(state_.AnswersLastQuery({.number = first}));
  EXPECT_TRUE(state_.AnswersLastQuery({.number = second}));
}

TEST_F(RebuildStateTest, LostDataStayForAnInstallOrAMergeUnlessApplyIsStuck) {
  state_.SetDataState(DataState::kLost);
  EXPECT_TRUE(state_.CanDiscardData(region_, /*is_installing=*/false));
  EXPECT_FALSE(state_.CanDiscardData(region_, /*is_installing=*/true));
  region_.pending_merge = PendingMerge{};
  EXPECT_FALSE(state_.CanDiscardData(region_, /*is_installing=*/false));
  state_.OnApplyStuck();
  EXPECT_FALSE(state_.SetDataState(DataState::kIntact));
  EXPECT_TRUE(state_.CanDiscardData(region_, /*is_installing=*/true));
}

}  // namespace
}  // namespace rutile::store
