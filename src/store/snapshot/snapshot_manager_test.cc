#include "store/snapshot/snapshot_manager.h"

#include <gtest/gtest.h>

#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

using SnapshotManagerTest = testing::StoreComponents;

TEST_F(SnapshotManagerTest, OnlyARegionWithAReplicaIsSent) {
  const Region region = MakeRegion(5, "a", "d");
  Start({region});
  snapshots_.Send(RegionId(6), PeerId(61), {.id = PeerId(62), .store = kOther}, Term(1));
  snapshots_.Send(region.id, PeerId(51), region.peers[1], Term(1));
  world_.RunFor(Milliseconds(10));
  const auto chunks = transport_.Sent<SnapshotChunk>();
  ASSERT_EQ(chunks.size(), 1U);
  EXPECT_EQ(chunks[0].first, kOther);
  EXPECT_EQ(chunks[0].second.meta.id, kInitialLogId);
}

TEST_F(SnapshotManagerTest, AChunkForAnotherPeerIsIgnoredAndAnObsoleteOneIsRejected) {
  Start({MakeRegion(5, "a", "d")});
  SnapshotChunk chunk{.region = RegionId(5),
                      .from = PeerId(52),
                      .to = PeerId(54),
                      .meta = {.id = kInitialLogId},
                      .term = Term(1)};
  snapshots_.OnChunk(kOther, chunk);
  Settle();
  EXPECT_TRUE(transport_.Sent<SnapshotChunkReply>().empty());

  chunk.to = PeerId(51);
  snapshots_.OnChunk(kOther, chunk);
  Settle();
  const auto replies = transport_.Sent<SnapshotChunkReply>();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_TRUE(replies[0].second.refused);
}

}  // namespace
}  // namespace rutile::store
