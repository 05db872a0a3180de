#include "store/lifecycle/uninitialized_peers.h"

#include <gtest/gtest.h>

#include "env/sim/sim_clock.h"
#include "env/sim/world.h"

namespace rutile::store {
namespace {

class UninitializedPeersTest : public ::testing::Test {
 protected:
  static constexpr RegionId kRegion{7};
  static constexpr StoreId kSender{2};

  void ReceiveMessageFor(std::uint64_t peer) {
    peers_.OnMessage(kRegion, kSender, {.to = PeerId(peer)});
  }
  static Region Descriptor(std::uint64_t peer, std::uint64_t conf_version = 1) {
    return {.id = kRegion,
            .start_key = "b",
            .end_key = "c",
            .epoch = {.conf_version = conf_version, .version = 1},
            .peers = {{.id = PeerId(peer), .store = StoreId(1)}}};
  }
  UninitializedPeers::Decision Decide() { return peers_.Decide(kRegion, true, ranges_); }

  sim::World world_{1};
  sim::SimClock clock_{world_};
  RegionMap ranges_;
  UninitializedPeers peers_{clock_};
};

TEST_F(UninitializedPeersTest, QueriesForTheDescriptorAreRateLimited) {
  world_.RunFor(Seconds(1));
  ReceiveMessageFor(71);
  EXPECT_EQ(Decide().query, kSender);
  EXPECT_FALSE(Decide().query);
  world_.RunFor(Seconds(1));
  EXPECT_EQ(Decide().query, kSender);
}

TEST_F(UninitializedPeersTest, APeerIsOpenedOnceAndOnlyWhenItsKeysAreFree) {
  const Region parent{.id = RegionId(5), .start_key = "a", .end_key = "d"};
  ASSERT_TRUE(ranges_.Claim(parent));
  ReceiveMessageFor(71);
  ASSERT_TRUE(peers_.OnDescriptor(Descriptor(71)));
  EXPECT_FALSE(Decide().open);
  EXPECT_TRUE(peers_.AcceptsSplit(kRegion));

  ranges_.Release(parent.id);
  const UninitializedPeers::Decision decision = Decide();
  EXPECT_TRUE(decision.open && decision.has_range);
  EXPECT_FALSE(ranges_.IsFree(parent));
  EXPECT_FALSE(peers_.AcceptsSplit(kRegion));
  EXPECT_FALSE(Decide().open);
}

// The region's snapshot has the keys from "a", and it has split off those before "b" since.
class PeerWithSnapshotTest : public UninitializedPeersTest {
 protected:
  PeerWithSnapshotTest() {
    snapshot_.start_key = "a";
    snapshot_.epoch.version = 0;
    peers_.Add(kRegion,
               {.self = PeerId(71), .recovered = RecoveredReplica(), .snapshot_region = snapshot_});
    child_.id = RegionId(8);
    child_.start_key = "a";
    child_.end_key = "b";
    peers_.OnMessage(child_.id, kSender, {.to = PeerId(81)});
    peers_.OnDescriptor(child_);
  }

  Region snapshot_ = Descriptor(71);
  Region child_ = Descriptor(81);
};

TEST_F(PeerWithSnapshotTest, ItsChildWaitsWhileItClaimsAllKeysOfTheSnapshot) {
  EXPECT_FALSE(peers_.Decide(child_.id, true, ranges_).open);
  ASSERT_TRUE(peers_.OnDescriptor(Descriptor(71)));
  EXPECT_TRUE(Decide().open.value_or(UninitializedPeer()).snapshot_region);
  EXPECT_FALSE(ranges_.IsFree(child_));
}

TEST_F(PeerWithSnapshotTest, ItGivesUpTheSnapshotIfAnotherRegionHasSomeOfItsKeys) {
  ASSERT_TRUE(ranges_.Claim(child_));
  ASSERT_TRUE(peers_.OnDescriptor(Descriptor(71)));
  const UninitializedPeers::Decision decision = Decide();
  EXPECT_TRUE(decision.has_range);
  EXPECT_FALSE(decision.open.value_or(UninitializedPeer()).snapshot_region);
}

TEST_F(PeerWithSnapshotTest, ItsChildDoesNotWaitOnceItIsRemoved) {
  ASSERT_TRUE(peers_.OnDescriptor(Descriptor(74, /*conf_version=*/3)));
  EXPECT_TRUE(peers_.Decide(child_.id, true, ranges_).has_range);
}

TEST_F(UninitializedPeersTest, AnOlderDescriptorIsIgnored) {
  ReceiveMessageFor(71);
  EXPECT_TRUE(peers_.OnDescriptor(Descriptor(71, /*conf_version=*/3)));
  EXPECT_FALSE(peers_.OnDescriptor(Descriptor(71, /*conf_version=*/2)));
}

TEST_F(UninitializedPeersTest, ALaterPeerReplacesOnlyAPeerWithoutALog) {
  ReceiveMessageFor(71);
  ReceiveMessageFor(74);
  EXPECT_EQ(peers_.Take(kRegion).value().self, PeerId(74));

  peers_.Add(kRegion, {.self = PeerId(71), .recovered = RecoveredReplica()});
  ReceiveMessageFor(74);
  const UninitializedPeer peer = peers_.Take(kRegion).value();
  EXPECT_EQ(peer.self, PeerId(71));
  EXPECT_FALSE(peer.message);
}

TEST_F(UninitializedPeersTest, ARemovedPeerIsOpenedOnlyToDestroyItsLog) {
  ReceiveMessageFor(71);
  peers_.OnDescriptor(Descriptor(74));
  EXPECT_FALSE(Decide().open);
  EXPECT_FALSE(peers_.Take(kRegion));

  peers_.Add(kRegion, {.self = PeerId(71), .recovered = RecoveredReplica()});
  peers_.OnDescriptor(Descriptor(74));
  const UninitializedPeers::Decision decision = Decide();
  EXPECT_TRUE(decision.open);
  EXPECT_FALSE(decision.has_range);
}

TEST_F(UninitializedPeersTest, OnlyPeersWithoutALogExpire) {
  ReceiveMessageFor(71);
  peers_.Add(RegionId(8), {.self = PeerId(81), .recovered = RecoveredReplica()});
  world_.RunFor(Seconds(120));
  peers_.ExpireIdle();
  EXPECT_FALSE(peers_.Take(kRegion));
  EXPECT_EQ(peers_.WaitingWithLog(), (std::vector{std::pair(RegionId(8), PeerId(81))}));
}

}  // namespace
}  // namespace rutile::store
