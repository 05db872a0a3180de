#include "store/replica/published_state.h"

#include <gtest/gtest.h>

#include <memory>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class PublishedStateTest : public testing::LonePeer {
 protected:
  // Leads, and gets a lease from a heartbeat round.
  PublishedStateTest() {
    Lead();
    raft::Message reply = From(2, raft::MessageType::kHeartbeatReply, raft_.term());
    reply.round = raft_.Beat(Now()).messages.front().round;
    Take(raft_.Step(Now(), reply));
  }
  bool IsGateOpen(const PublishedState::Conditions& conditions) {
    published_.PublishGate(raft_, std::make_shared<const Region>(region_), conditions, nullptr);
    return !published_.gate().ready_term().IsZero();
  }

  PublishedState published_{raft_, std::make_shared<const Region>(region_)};
};

TEST_F(PublishedStateTest, ASplitAMergeOrAStopClosesTheGate) {
  EXPECT_TRUE(IsGateOpen({}));
  EXPECT_FALSE(IsGateOpen({.is_splitting = true}));
  EXPECT_FALSE(IsGateOpen({.is_stopped = true}));
  EXPECT_TRUE(published_.gate().Get().leader.IsZero());
  region_.frozen = Freeze{};
  EXPECT_FALSE(IsGateOpen({}));
}

TEST_F(PublishedStateTest, UnappliedCommitsCloseTheGateOnlyIfFollowersServeReads) {
  Propose();
  Persist();
  Acknowledge(2);
  EXPECT_TRUE(IsGateOpen({}));
  EXPECT_FALSE(IsGateOpen({.has_follower_reads = true}));
  Apply();
  EXPECT_TRUE(IsGateOpen({.has_follower_reads = true}));
}

TEST_F(PublishedStateTest, CountsEntriesThatAreAppliedBeforeTheyAreDurable) {
  Propose();
  Acknowledge(2);
  Acknowledge(3);
  Apply();
  published_.PublishLogSizes(raft_.tail());
  EXPECT_EQ(1u, published_.log_hint().ahead_entries);
}

}  // namespace
}  // namespace rutile::store
