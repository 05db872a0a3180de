#include "store/liveness/lease_tracker.h"

#include <gtest/gtest.h>

#include <cstdint>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class LeaseTrackerTest : public testing::LonePeer {
 protected:
  // Replies to a heartbeat of peer 2, which leads term 1.
  std::uint64_t Promise() {
    Follow(2, Term(1));
    return lease_.Promise(From(1, raft::MessageType::kHeartbeatReply, Term(1)), region_.peers[1],
                          region_, beat_, raft_);
  }

  LeaseTracker lease_;
};

TEST_F(LeaseTrackerTest, APromiseLastsAsLongAsTheStoresSupport) {
  EXPECT_EQ(0u, Promise());
  HearStore(2);
  EXPECT_NE(0u, Promise());
  lease_.ReleaseIfExpired(Now(), raft_);
  EXPECT_TRUE(lease_.promise());
  Wait(Seconds(2));
  lease_.ReleaseIfExpired(Now(), raft_);
  EXPECT_FALSE(lease_.promise());
}

TEST_F(LeaseTrackerTest, OnlyTheFormerLeadersCampaignEndsAPromise) {
  HearStore(2);
  Promise();
  EXPECT_TRUE(lease_.OnVoteRequest(From(3, raft::MessageType::kVote, Term(2)), raft_));
  EXPECT_TRUE(lease_.promise());
  EXPECT_FALSE(lease_.OnVoteRequest(From(2, raft::MessageType::kVote, Term(2)), raft_));
  EXPECT_FALSE(lease_.promise());
}

TEST_F(LeaseTrackerTest, TheEndOfAnotherTermReleasesNothing) {
  HearStore(2);
  Promise();
  lease_.OnTermOver(Term(2), raft_);
  EXPECT_TRUE(lease_.promise());
  lease_.OnTermOver(Term(1), raft_);
  EXPECT_FALSE(lease_.promise());
}

TEST_F(LeaseTrackerTest, PromisesOfAQuorumExtendTheLeaseUntilTheLeaderStepsDown) {
  Lead();
  HearStore(2, /*epoch=*/5);
  lease_.ResetIfOutdated(options_, raft_);
  const auto shared = lease_.backing();
  const raft::Message reply = From(2, raft::MessageType::kHeartbeatReply, raft_.term());
  EXPECT_TRUE(lease_.OnPromise(StoreId(2), reply, 5, beat_, raft_));
  EXPECT_FALSE(lease_.OnPromise(StoreId(2), reply, 5, beat_, raft_));
  EXPECT_GT(lease_.backing()->LeaseUntil(), Now());
  EXPECT_TRUE(shared->pledges.empty());
  Follow(2, Term(9));
  lease_.ResetIfOutdated(options_, raft_);
  EXPECT_EQ(nullptr, lease_.backing());
}

}  // namespace
}  // namespace rutile::store
