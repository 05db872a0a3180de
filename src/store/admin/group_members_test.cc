#include "store/admin/group_members.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class GroupMembersTest : public testing::LonePeer {
 protected:
  Region Without(PeerId removed) const {
    Region after = region_;
    after.last_peer = region_.LastPeer();
    std::erase_if(after.peers, [&](const Peer& peer) { return peer.id == removed; });
    return after;
  }

  GroupMembers members_{region_, kSelf, {}};
};

TEST_F(GroupMembersTest, ARemovedPeerIsForgottenAndNotifiedWhenItCampaigns) {
  EXPECT_FALSE(members_.OnMessage(StoreId(3), From(3, raft::MessageType::kPreVote, Term(1))));
  const auto before = members_.SetRegion(std::make_shared<const Region>(Without(PeerId(3))));
  EXPECT_EQ(std::vector{region_.peers[2]}, members_.RemovedSince(*before));
  EXPECT_FALSE(members_.Find(PeerId(3)));
  EXPECT_TRUE(members_.OnMessage(StoreId(3), From(3, raft::MessageType::kPreVote, Term(1))));
  EXPECT_FALSE(members_.OnMessage(StoreId(3), From(3, raft::MessageType::kVoteReply, Term(1))));
}

TEST_F(GroupMembersTest, TheAddressOfANewerPeerIsLearnedFromItsMessage) {
  EXPECT_FALSE(members_.OnMessage(StoreId(6), From(4, raft::MessageType::kVote, Term(1))));
  EXPECT_EQ(StoreId(6), members_.Find(PeerId(4)).value().store);
}

TEST_F(GroupMembersTest, APeerIsNotNeededIfItWasRemovedOrIsEmptyAndUnknown) {
  EXPECT_FALSE(members_.OnRemoteRegion(Without(PeerId(3)), raft_));
  EXPECT_TRUE(members_.OnRemoteRegion(Without(kSelf), raft_));
  GroupMembers uninitialized({.id = region_.id}, PeerId(4), {});
  EXPECT_FALSE(uninitialized.Accepts(From(2, raft::MessageType::kAppend, Term(1))));
  EXPECT_TRUE(uninitialized.OnRemoteRegion(region_, raft_));
}

TEST_F(GroupMembersTest, PeersThatSeeTheSameStoresChooseOneSuccessor) {
  EXPECT_TRUE(members_.IsSuccessor(liveness_));  // No other store is up yet.
  int successors = 0;
  for (const Peer& peer : region_.peers) ReceiveStoreHeartbeat(peer.store.value());
  for (const Peer& peer : region_.peers) {
    if (GroupMembers(region_, peer.id, {}).IsSuccessor(liveness_)) ++successors;
  }
  EXPECT_EQ(1, successors);
}

}  // namespace
}  // namespace rutile::store
