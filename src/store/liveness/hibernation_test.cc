#include "store/liveness/hibernation.h"

#include <gtest/gtest.h>

#include <string>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class HibernationTest : public testing::LonePeer {
 protected:
  std::string Report() {
    std::string text;
    hibernation_.ReportLiveness(region_, kSelf, liveness_, [&](PeerId peer, bool is_live) {
      text += ToString(peer) + (is_live ? " up;" : " down;");
    });
    return text;
  }

  Hibernation hibernation_{Now(), options_};
};

TEST_F(HibernationTest, AnOutageDuringHibernationIsReportedAfterwards) {
  ReceiveStoreHeartbeat(2);
  EXPECT_EQ("2 up;3 down;", Report());
  EXPECT_FALSE(hibernation_.IsLivenessStale(liveness_));
  Wait(Seconds(2));
  ReceiveStoreHeartbeat(2);
  EXPECT_TRUE(hibernation_.IsLivenessStale(liveness_));
  EXPECT_EQ("2 down;2 up;3 down;", Report());
  EXPECT_EQ("2 up;3 down;", Report());
}

TEST_F(HibernationTest, SilenceCountsOnlyFromWaking) {
  const Instant woken = Now() + Seconds(100);
  hibernation_.Wake(woken);
  EXPECT_FALSE(hibernation_.PollMembershipQuery(woken + Seconds(2), options_));
  EXPECT_TRUE(hibernation_.PollMembershipQuery(woken + Seconds(3), options_));
  EXPECT_FALSE(hibernation_.PollMembershipQuery(woken + Seconds(4), options_));
}

TEST_F(HibernationTest, NoEarlyElectionFollowsAStartOrAnotherElection) {
  EXPECT_FALSE(hibernation_.MayElectEarly(Now(), options_));
  const Instant later = Now() + options_.vote_refusal;
  EXPECT_TRUE(hibernation_.MayElectEarly(later, options_));
  hibernation_.DelayEarlyElection(later, options_);
  EXPECT_FALSE(hibernation_.MayElectEarly(later, options_));
}

}  // namespace
}  // namespace rutile::store
