#include "store/snapshot/snapshot_manager.h"

#include <gtest/gtest.h>

#include <set>

#include "store/admin/membership.h"
#include "store/apply/command.h"
#include "store/snapshot/snapshot_file.h"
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

TEST_F(SnapshotManagerTest, EachTransferThatEndsStartsTheNextOneWhoseRegionIsStillLed) {
  std::vector<Region> regions;
  for (std::uint64_t id = 10; id < 19; ++id) {
    regions.push_back(MakeRegion(id, std::to_string(id), std::to_string(id + 1), 1, /*stores=*/2));
    regions.back().peers[1].role = PeerRole::kLearner;
  }
  Start(regions);
  Settle();
  for (const Region& region : regions) {
    const Term term = region.id == RegionId(15) ? Term() : registry_.Find(region.id)->raft().term();
    snapshots_.Send(region.id, region.peers[0].id, region.peers[1], term);
  }
  using Ids = std::set<std::uint64_t>;
  const auto started = [this] {
    world_.RunFor(Milliseconds(10));
    Ids ids;
    for (const auto& [to, chunk] : transport_.Sent<SnapshotChunk>())
      ids.insert(chunk.region.value());
    return ids;
  };
  EXPECT_EQ(started(), (Ids{10, 11, 12, 13}));
  snapshots_.Cancel(RegionId(14), PeerId(142));
  EXPECT_EQ(started(), (Ids{10, 11, 12, 13}));
  snapshots_.Cancel(RegionId(10), PeerId(102));
  EXPECT_EQ(started(), (Ids{10, 11, 12, 13, 16}));
  snapshots_.StopSending(RegionId(11));
  EXPECT_EQ(started(), (Ids{10, 11, 12, 13, 16, 17}));
  world_.RunFor(options_.replica.snapshot_timeout + Seconds(2));
  EXPECT_EQ(started(), (Ids{10, 11, 12, 13, 16, 17, 18}));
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

TEST_F(SnapshotManagerTest, TheFileOfAnIgnoredSnapshotIsRemovedWhenTheLogHasPassedIt) {
  const Region region = MakeRegion(5, "a", "d", /*version=*/1, /*stores=*/1);
  Start({region});
  Settle();
  const std::shared_ptr<Replica> leader = registry_.Find(region.id);
  ASSERT_TRUE(leader->raft().is_leader());
  const LogId id{leader->raft().term(), leader->published().committed().Next()};
  ASSERT_TRUE(SnapshotFileWriter::Create(files_, engine_, region.id, id).value()->Finish().ok());
  raft::Message message{
      .type = raft::MessageType::kSnapshot, .from = PeerId(52), .to = PeerId(51), .term = id.term};
  message.snapshot = raft::SnapshotMeta{.id = id, .configuration = ConfigurationOf(region)};
  leader->OnMessage(StoreId(), std::move(message));
  world_.RunFor(Seconds(3));
  const SnapshotFile file(files_, region.id, id);
  EXPECT_TRUE(files_.Exists(file.path()));

  leader->Propose(
      WriteRequest{.payload = EncodeCommand({.epoch = region.epoch}), .done = [](const auto&) {}});
  world_.RunFor(Seconds(3));
  EXPECT_FALSE(files_.Exists(file.path()));
}

}  // namespace
}  // namespace rutile::store
