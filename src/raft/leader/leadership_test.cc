#include "raft/leader/leadership.h"

#include <gtest/gtest.h>

#include "raft/testing/peer_fixture.h"

namespace rutile::raft {
namespace {

using LeadershipTest = testing::PeerFixture;

TEST_F(LeadershipTest, ReadWaitsForTheFirstCommitAndThenForARound) {
  Elect();
  EXPECT_TRUE(Call([&] { leadership_.Read(self_, {.from = PeerId(1), .id = ReadId(7)}); }).empty());
  EXPECT_TRUE(Accept(2, 1).reads.empty());
  const Effects effects = Call(
      [&] { leadership_.HandleHeartbeatReply(self_, {.from = PeerId(2), .round = Round(1)}); });
  ASSERT_EQ(1u, effects.reads.size());
  EXPECT_EQ(Index(1), effects.reads[0].index);
  EXPECT_EQ(Instant() + self_.options().lease, leadership_.LeaseUntil(self_));
}

TEST_F(LeadershipTest, MustStepDownAfterAnElectionTimeoutWithoutReplies) {
  Elect();
  PriorityHandover handover;
  for (int tick = 1; tick < self_.options().election_ticks; ++tick) {
    Call([&] { EXPECT_TRUE(leadership_.TickQuorum(self_, handover)); });
  }
  Call([&] { EXPECT_FALSE(leadership_.TickQuorum(self_, handover)); });
}

}  // namespace
}  // namespace rutile::raft
