#include "store/snapshot/snapshot_queue.h"

#include <gtest/gtest.h>

namespace rutile::store {
namespace {

// A region's peer has the same id as its store.
SnapshotQueue::Request RequestOf(std::uint64_t region, std::uint64_t store = 2) {
  return {.region = RegionId(region), .to = {.id = PeerId(store), .store = StoreId(store)}};
}

// Returns zero if no request has its turn.
std::uint64_t NextRegion(SnapshotQueue& queue) {
  const std::optional<SnapshotQueue::Request> next = queue.TakeNext();
  return next ? next->region.value() : 0;
}

TEST(SnapshotQueue, RequestsBeyondTheLimitWaitInTheirOrder) {
  SnapshotQueue queue(2);
  EXPECT_TRUE(queue.Add(RequestOf(5)));
  EXPECT_TRUE(queue.Add(RequestOf(6)));
  EXPECT_FALSE(queue.Add(RequestOf(9)));
  EXPECT_FALSE(queue.Add(RequestOf(7)));
  EXPECT_EQ(NextRegion(queue), 0U);
  queue.Remove(RegionId(5), PeerId(2));
  EXPECT_FALSE(queue.Add(RequestOf(5))) << "a retry must not overtake the others";
  EXPECT_EQ(NextRegion(queue), 9U);
  EXPECT_EQ(NextRegion(queue), 0U);
  queue.RemoveRegion(RegionId(6));
  EXPECT_EQ(NextRegion(queue), 7U);
}

TEST(SnapshotQueue, OtherStoresAndSystemGroupsDoNotWait) {
  SnapshotQueue queue(1);
  EXPECT_TRUE(queue.Add(RequestOf(5)));
  EXPECT_FALSE(queue.Add(RequestOf(6)));
  EXPECT_TRUE(queue.Add(RequestOf(6, /*store=*/3)));
  EXPECT_TRUE(queue.Add(RequestOf(kPlacementRegion.value())));
}

TEST(SnapshotQueue, ARepeatedRequestReplacesTheFirst) {
  SnapshotQueue queue(1);
  EXPECT_TRUE(queue.Add(RequestOf(5)));
  EXPECT_FALSE(queue.Add(RequestOf(5)));
  EXPECT_FALSE(queue.has_waiting());
  SnapshotQueue::Request request = RequestOf(6);
  queue.Add(request);
  request.term = Term(8);
  queue.Add(request);
  queue.RemoveRegion(RegionId(5));
  EXPECT_EQ(queue.TakeNext().value().term, Term(8));
  EXPECT_FALSE(queue.has_waiting());
}

TEST(SnapshotQueue, RemovingAWaitingRequestFreesNoPlace) {
  SnapshotQueue queue(1);
  for (const std::uint64_t region : {5U, 6U, 7U}) queue.Add(RequestOf(region));
  EXPECT_FALSE(queue.IsWaiting(RegionId(5), PeerId(2)));
  EXPECT_TRUE(queue.IsWaiting(RegionId(6), PeerId(2)));
  queue.Remove(RegionId(6), PeerId(2));
  EXPECT_FALSE(queue.IsWaiting(RegionId(6), PeerId(2)));
  EXPECT_EQ(NextRegion(queue), 0U);
}

}  // namespace
}  // namespace rutile::store
