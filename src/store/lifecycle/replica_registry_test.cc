#include "store/lifecycle/replica_registry.h"

#include <gtest/gtest.h>

#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

using ReplicaRegistryTest = testing::StoreComponents;
using Delivery = ReplicaRegistry::Delivery;

TEST_F(ReplicaRegistryTest, MessagesAreHeldOnlyWhileItRuns) {
  const RaftEnvelope heartbeat = Heartbeat(MakeRegion(6, "x", "y"), PeerId(61));
  EXPECT_EQ(registry_.HoldMessage(kOther, heartbeat), Delivery::kDropped);
  Start({MakeRegion(5, "a", "d")});
  EXPECT_EQ(registry_.HoldMessage(kOther, heartbeat), Delivery::kHeld);
  EXPECT_NE(registry_.Find(RegionId(5)), nullptr);
  registry_.Stop();
  EXPECT_EQ(registry_.HoldMessage(kOther, heartbeat), Delivery::kDropped);
  EXPECT_EQ(registry_.Find(RegionId(5)), nullptr);
}

TEST_F(ReplicaRegistryTest, ATombstoneRejectsItsPeerButNotALaterOne) {
  const Region region = MakeRegion(5, "a", "d");
  Start({region});
  EXPECT_NE(registry_.Remove(region.id, Tombstone{.peer = PeerId(51), .last = region}), nullptr);
  EXPECT_TRUE(registry_.IsRangeFree(MakeRegion(6, "a", "d")));
  EXPECT_EQ(registry_.LastKnownDescriptor(region.id), region);
  EXPECT_EQ(registry_.HoldMessage(kOther, Heartbeat(region, PeerId(51))), Delivery::kTombstoned);
  EXPECT_EQ(registry_.HoldMessage(kOther, Heartbeat(region, PeerId(54))), Delivery::kHeld);
}

TEST_F(ReplicaRegistryTest, ASplitChildGetsItsKeysAndTheHeldMessage) {
  const Region before = MakeRegion(5, "a", "d");
  const Region child = MakeRegion(6, "a", "b", /*version=*/2);
  const Region parent = MakeRegion(5, "b", "d", /*version=*/2);
  Start({before});
  registry_.HoldMessage(kOther, Heartbeat(child, PeerId(61)));
  const ReplicaRegistry::SplitResult split = registry_.ApplyDescriptor(parent, {child}).value();
  ASSERT_EQ(split.created.size(), 1U);
  EXPECT_EQ(split.created[0].replica, registry_.Find(child.id));
  EXPECT_TRUE(split.created[0].peer.value().message);
  EXPECT_EQ(registry_.RegionsSplitSince(before.epoch, parent), (std::vector{parent, child}));
  EXPECT_EQ(registry_.RegionsSplitSince(parent.epoch, parent), std::vector{parent});
}

TEST_F(ReplicaRegistryTest, ATombstonedChildKeepsItsKeysUntilTheyAreReleased) {
  const Region child = MakeRegion(6, "a", "b", /*version=*/2);
  Start({MakeRegion(5, "a", "d")});
  registry_.Remove(child.id, Tombstone{.peer = PeerId(61)});
  EXPECT_EQ(registry_.ApplyDescriptor(MakeRegion(5, "b", "d", 2), {child}).value().orphaned,
            std::vector{child});
  EXPECT_EQ(registry_.Find(child.id), nullptr);
  EXPECT_FALSE(registry_.IsRangeFree(MakeRegion(7, "a", "b")));
  registry_.ReleaseOrphanedRange(child.id);
  EXPECT_TRUE(registry_.IsRangeFree(MakeRegion(7, "a", "b")));
}

TEST_F(ReplicaRegistryTest, TheKeysOfADestroyedMergeSourceGoStraightToTheTarget) {
  Start({MakeRegion(5, "a", "b"), MakeRegion(6, "b", "d")});
  Region target = MakeRegion(6, "a", "d", /*version=*/2);
  EXPECT_FALSE(registry_.ClaimForSnapshot(RegionId(6), target));
  target.last_merge_source = RegionId(5);
  EXPECT_TRUE(registry_.ClaimForSnapshot(RegionId(6), target));
  EXPECT_FALSE(registry_.ClaimMergedRange(target));
  registry_.Remove(RegionId(5), std::nullopt);
  EXPECT_FALSE(registry_.IsRangeFree(MakeRegion(7, "a", "b")));
  EXPECT_TRUE(registry_.ClaimMergedRange(target));
}

TEST_F(ReplicaRegistryTest, RequestsAreReportedOnce) {
  Start({MakeRegion(5, "a", "b"), MakeRegion(6, "b", "d")});
  for (int i = 0; i < 3; ++i) registry_.CountRequest(*registry_.Find(RegionId(6)));
  EXPECT_EQ(registry_.TakeRequests(), (std::map<RegionId, std::uint64_t>{{RegionId(6), 3}}));
  EXPECT_TRUE(registry_.TakeRequests().empty());
}

}  // namespace
}  // namespace rutile::store
