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
                          region_, liveness_, raft_);
  }

  LeaseTracker lease_;
};

TEST_F(LeaseTrackerTest, APromiseLastsAsLongAsTheStoresSupport) {
  EXPECT_EQ(0u, Promise());
  ReceiveStoreHeartbeat(2);
  EXPECT_NE(0u, Promise());
  lease_.ReleaseIfExpired(Now(), raft_);
  EXPECT_TRUE(lease_.promise());
  Wait(Seconds(2));
  lease_.ReleaseIfExpired(Now(), raft_);
  EXPECT_FALSE(lease_.promise());
}

TEST_F(LeaseTrackerTest, OnlyTheFormerLeadersCampaignEndsAPromise) {
  ReceiveStoreHeartbeat(2);
  Promise();
  EXPECT_TRUE(lease_.OnVoteRequest(From(3, raft::MessageType::kVote, Term(2)), raft_));
  EXPECT_TRUE(lease_.promise());
  EXPECT_FALSE(lease_.OnVoteRequest(From(2, raft::MessageType::kVote, Term(2)), raft_));
  EXPECT_FALSE(lease_.promise());
}

TEST_F(LeaseTrackerTest, TheEndOfAnotherTermReleasesNothing) {
  ReceiveStoreHeartbeat(2);
  Promise();
  lease_.OnTermOver(Term(2), raft_);
  EXPECT_TRUE(lease_.promise());
  lease_.OnTermOver(Term(1), raft_);
  EXPECT_FALSE(lease_.promise());
}

TEST_F(LeaseTrackerTest, PromisesOfAQuorumExtendTheLeaseUntilTheLeaderStepsDown) {
  Lead();
  ReceiveStoreHeartbeat(2, /*epoch=*/5);
  lease_.ResetIfOutdated(options_, raft_);
  const auto shared = lease_.quorum();
  const raft::Message reply = From(2, raft::MessageType::kHeartbeatReply, raft_.term());
  EXPECT_TRUE(lease_.OnPromise(StoreId(2), reply, 5, liveness_, raft_));
  EXPECT_FALSE(lease_.OnPromise(StoreId(2), reply, 5, liveness_, raft_));
  EXPECT_GT(lease_.quorum()->LeaseUntil(), Now());
  EXPECT_TRUE(shared->promises.empty());
  Follow(2, Term(9));
  lease_.ResetIfOutdated(options_, raft_);
  EXPECT_EQ(nullptr, lease_.quorum());
}

TEST_F(LeaseTrackerTest, AFollowerDoesNotVoteWhileItsPromiseLasts) {
  ReceiveStoreHeartbeat(2);
  ASSERT_NE(0u, Promise());
  Wait(Seconds(5));  // The last Raft heartbeat no longer binds the follower.
  const raft::Message request = From(3, raft::MessageType::kVote, Term(2));
  RecordEffects(raft_.Step(Now(), request));
  EXPECT_EQ(Term(1), raft_.term());
  lease_.ReleaseIfExpired(Now(), raft_);
  RecordEffects(raft_.Step(Now(), request));
  EXPECT_EQ(Term(2), raft_.term());
}

}  // namespace
}  // namespace rutile::store
