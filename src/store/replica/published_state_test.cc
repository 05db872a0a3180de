#include "store/replica/published_state.h"

#include <gtest/gtest.h>

#include <memory>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class PublishedStateTest : public testing::LonePeer {
 protected:
  // Becomes the leader, and gets a lease from a heartbeat round.
  PublishedStateTest() {
    Lead();
    raft::Message reply = From(2, raft::MessageType::kHeartbeatReply, raft_.term());
    reply.round = raft_.BroadcastHeartbeat(Now()).messages.front().round;
    RecordEffects(raft_.Step(Now(), reply));
  }
  bool AllowsLeaseReads(const PublishedState::Conditions& conditions) {
    published_.PublishLeaseState(raft_, std::make_shared<const Region>(region_), conditions,
                                 nullptr);
    return !published_.read_delegate().ready_term().IsZero();
  }

  PublishedState published_{raft_, std::make_shared<const Region>(region_)};
};

TEST_F(PublishedStateTest, ASplitAMergeOrAStopBlocksLeaseReads) {
  EXPECT_TRUE(AllowsLeaseReads({}));
  EXPECT_FALSE(AllowsLeaseReads({.is_splitting = true}));
  EXPECT_FALSE(AllowsLeaseReads({.is_stopped = true}));
  EXPECT_TRUE(published_.read_delegate().Get().leader.IsZero());
  region_.pending_merge = PendingMerge{};
  EXPECT_FALSE(AllowsLeaseReads({}));
}

TEST_F(PublishedStateTest, UnappliedCommitsBlockLeaseReadsOnlyIfFollowersServeReads) {
  Propose();
  Persist();
  Acknowledge(2);
  EXPECT_TRUE(AllowsLeaseReads({}));
  EXPECT_FALSE(AllowsLeaseReads({.has_follower_reads = true}));
  Apply();
  EXPECT_TRUE(AllowsLeaseReads({.has_follower_reads = true}));
}

TEST(ReadDelegate, ReusesALeaseUntilItExpiresOrItsQuorumIsReplaced) {
  const auto at = [](int seconds) { return Instant(Seconds(seconds)); };
  StoreLink link;
  LeaseQuorum quorum{.self = PeerId(1), .lease = Seconds(2)};
  quorum.configuration.voters = {PeerId(1), PeerId(2), PeerId(3)};
  quorum.promises.push_back({.peer = PeerId(2), .link = &link, .epoch = 1});
  const LeaseState state{.term = Term(1), .lease_until = at(1)};
  ReadDelegate delegate(state);
  delegate.Publish(nullptr, state, true, std::make_shared<const LeaseQuorum>(quorum));
  link.Set({.received_epoch = 1, .confirmed_at = at(10)});
  EXPECT_TRUE(delegate.Get(at(10)).lease_until == at(12));
  link.Set({.received_epoch = 1, .confirmed_at = at(11)});
  EXPECT_TRUE(delegate.Get(at(11)).lease_until == at(12));
  EXPECT_TRUE(delegate.Get(at(12)).lease_until == at(13));
  quorum.promises.clear();
  delegate.Publish(nullptr, state, true, std::make_shared<const LeaseQuorum>(quorum));
  EXPECT_TRUE(delegate.Get(at(12)).lease_until == at(1));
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
