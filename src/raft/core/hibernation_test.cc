#include "raft/core/hibernation.h"

#include <gtest/gtest.h>

#include "raft/testing/peer_fixture.h"

namespace rutile::raft {
namespace {

class HibernationTest : public testing::PeerFixture {
 protected:
  HibernationTest() : PeerFixture({.id = PeerId(1), .quiet = true}) {}

  Hibernation hibernation_;
};

TEST_F(HibernationTest, FollowerAgreesOnlyWhileItIsIdleAndItsLeaderIsLive) {
  Call([&] { self_.SetRole(Role::kFollower, PeerId(2)); });
  const Message request{.type = MessageType::kHeartbeat, .quiet = true};
  EXPECT_FALSE(hibernation_.OnHeartbeat(self_, request, false));
  hibernation_.SetLive(PeerId(2), true);
  EXPECT_FALSE(hibernation_.OnHeartbeat(self_, request, /*has_pending_reads=*/true));
  EXPECT_TRUE(hibernation_.OnHeartbeat(self_, request, false));
  EXPECT_FALSE(hibernation_.OnInput(self_, {.kind = CoreInput::Kind::kTick}));
  EXPECT_TRUE(hibernation_.OnInput(self_, {.kind = CoreInput::Kind::kReadIndex}));
}

TEST_F(HibernationTest, LeaderWaitsForAnIdleTimeoutAndForLiveFollowersOnly) {
  Elect();
  Accept(2, 1);
  Call([&] { self_.OnApplied(Index(1)); });
  hibernation_.SetLive(PeerId(2), true);
  for (int tick = 0; tick < self_.options().election_ticks; ++tick) {
    ASSERT_FALSE(hibernation_.ShouldRequest(self_, leadership_));
    hibernation_.OnLeaderTick(self_, leadership_);
  }
  ASSERT_TRUE(hibernation_.ShouldRequest(self_, leadership_));
  Call([&] { leadership_.SendPeriodicHeartbeat(self_, &hibernation_.live_peers()); });
  hibernation_.MaybeHibernate(self_, leadership_);
  EXPECT_FALSE(hibernation_.hibernating());

  const Message reply{.quiet = true, .from = PeerId(2), .applied = Index(1), .round = Round(1)};
  Call([&] { EXPECT_TRUE(leadership_.HandleHeartbeatReply(self_, reply)); });
  hibernation_.MaybeHibernate(self_, leadership_);
  EXPECT_TRUE(hibernation_.hibernating());
}

}  // namespace
}  // namespace rutile::raft
