#include "raft/core/vote_tracker.h"

#include <gtest/gtest.h>

namespace rutile::raft {
namespace {

TEST(VoteTracker, OnlyTheFirstReplyOfAPeerCounts) {
  const Configuration group{.voters = {PeerId(1), PeerId(2), PeerId(3)}};
  VoteTracker votes(VoteTracker::Kind::kPreVote);
  votes.Record(PeerId(1), true);
  votes.Record(PeerId(2), false);
  votes.Record(PeerId(2), true);
  EXPECT_EQ(VoteResult::kPending, votes.Tally(group));
  votes.Record(PeerId(3), false);
  EXPECT_EQ(VoteResult::kLost, votes.Tally(group));
}

TEST(VoteTracker, NoElectionIsWonBeforeTheOwnVoteIsDurable) {
  const Configuration group{.voters = {PeerId(2)}};
  for (const auto kind : {VoteTracker::Kind::kElection, VoteTracker::Kind::kForced}) {
    VoteTracker votes(kind);
    votes.Record(PeerId(2), kind == VoteTracker::Kind::kElection);
    EXPECT_EQ(VoteResult::kPending, votes.Tally(group));
    votes.OnOwnVoteDurable();
    EXPECT_EQ(VoteResult::kWon, votes.Tally(group));
  }
}

}  // namespace
}  // namespace rutile::raft
