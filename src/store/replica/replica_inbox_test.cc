#include "store/replica/replica_inbox.h"

#include <gtest/gtest.h>

#include <memory>

namespace rutile::store {
namespace {

TEST(ReplicaInbox, OnlyTheFirstRequestOfABatchNeedsATask) {
  ReplicaInbox inbox;
  WriteRequest first{.payload = "a"}, second{.payload = "b"}, third;
  ReadRequest read;
  EXPECT_EQ(ReplicaInbox::Pushed::kFirst, inbox.Push(first));
  EXPECT_EQ(ReplicaInbox::Pushed::kJoined, inbox.Push(second));
  EXPECT_EQ(ReplicaInbox::Pushed::kFirst, inbox.Push(read));
  EXPECT_EQ("b", inbox.TakeWrites().at(1).payload);
  EXPECT_EQ(ReplicaInbox::Pushed::kFirst, inbox.Push(third));
}

TEST(ReplicaInbox, ClosingReturnsQueuedRequestsAndLeavesLaterOnesToTheCaller) {
  ReplicaInbox inbox;
  WriteRequest queued, late{.payload = "late"};
  inbox.Push(queued);
  EXPECT_EQ(1u, inbox.Close().size());
  EXPECT_EQ(ReplicaInbox::Pushed::kClosed, inbox.Push(late));
  EXPECT_EQ("late", late.payload);
}

TEST(ReplicaInbox, CompletionsCoalesceToTheNewest) {
  ReplicaInbox inbox;
  inbox.OnLogWriteSubmitted();
  inbox.OnLogWriteSubmitted();
  EXPECT_TRUE(inbox.OnLogWriteDurable({.index = Index(1)}));
  EXPECT_FALSE(inbox.OnLogWriteDurable({.index = Index(2)}));
  EXPECT_EQ(Index(2), inbox.TakeDurable().index);
  EXPECT_TRUE(inbox.OnApplied(Index(1)));
  EXPECT_FALSE(inbox.OnApplied(Index(2)));
  EXPECT_EQ(Index(2), inbox.TakeApplied());
  EXPECT_TRUE(inbox.OnApplied(Index(3)));
}

TEST(ReplicaInbox, ACompactionNeedsATaskOnlyIfItEndsADrain) {
  ReplicaInbox inbox;
  inbox.OnLogWriteSubmitted();
  EXPECT_FALSE(inbox.OnCompactionDurable());
  inbox.OnLogWriteSubmitted();
  inbox.OnLogWriteSubmitted();
  EXPECT_FALSE(inbox.DrainLogWrites());
  EXPECT_FALSE(inbox.OnCompactionDurable());
  EXPECT_TRUE(inbox.OnCompactionDurable());
  EXPECT_TRUE(inbox.DrainLogWrites());
}

TEST(ReplicaInbox, RegionUpdatesKeepTheNewestDescriptorAndAllChildren) {
  ReplicaInbox inbox;
  const auto newest = std::make_shared<const Region>();
  inbox.OnRegionUpdate({std::make_shared<const Region>(), {Region{.id = RegionId(8)}}});
  inbox.OnRegionUpdate({newest, {Region{.id = RegionId(9)}}});
  const RegionUpdate update = inbox.TakeRegionUpdate();
  EXPECT_EQ(newest, update.region);
  EXPECT_EQ(2u, update.children.size());
  EXPECT_FALSE(inbox.HasRegionUpdate());
}

}  // namespace
}  // namespace rutile::store
