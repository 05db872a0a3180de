#include "store/admin/merge.h"

#include <gtest/gtest.h>

#include "store/region/region_map.h"

namespace rutile::store {
namespace {

using namespace std::string_literals;

class MergeRules : public ::testing::Test {
 protected:
  using Kind = MergeCommand::Kind;

  static Region After(const Region& region, Kind kind, const Region& other = {}) {
    return RegionAfter(region, {.kind = kind, .epoch = region.epoch, .other = other})
        .value_or(Region());
  }

  MergeCommand RecordingPrepare() const {
    return {.kind = Kind::kPrepare,
            .epoch = source_.epoch,
            .other = target_,
            .records_last_peer = true};
  }

  Region source_{.id = RegionId(3),
                 .end_key = "m",
                 .epoch = {.conf_version = 1, .version = 9},
                 .peers = {{PeerId(4), StoreId(1)}}};
  Region target_{.id = RegionId(2),
                 .start_key = "m",
                 .epoch = {.conf_version = 6, .version = 7},
                 .peers = {{PeerId(5), StoreId(1)}}};
  Region frozen_ = After(source_, Kind::kPrepare, target_);
  Region merged_ = After(target_, Kind::kCommit, frozen_);
};

TEST_F(MergeRules, OnlyNeighborsWithTheSameRolesOnTheSameStoresMerge) {
  EXPECT_TRUE(CanMerge(source_, target_));
  EXPECT_FALSE(CanMerge(frozen_, target_));
  // The unbounded end key does not adjoin the empty start key.
  EXPECT_FALSE(CanMerge(merged_, merged_));
  Region other = target_;
  other.peers.push_back({PeerId(6), StoreId(2), PeerRole::kLearner});
  EXPECT_FALSE(CanMerge(source_, other));
  Region source = source_;
  source.peers.push_back({PeerId(7), StoreId(2), PeerRole::kVoter});
  EXPECT_FALSE(CanMerge(source, other));
  source.peers.back().role = PeerRole::kLearner;
  EXPECT_TRUE(CanMerge(source, other));
  EXPECT_FALSE(CanMerge(source, target_));
  other = target_;
  other.start_key = "n";
  EXPECT_FALSE(CanMerge(source_, other));
}

TEST_F(MergeRules, TheMergedRegionIsNewerThanBoth) {
  EXPECT_EQ(merged_.start_key, "");
  EXPECT_EQ(merged_.epoch.version, 10u);
  EXPECT_TRUE(AsMergedSource(frozen_).HasRemoved(PeerId(4)));
  EXPECT_FALSE(frozen_.HasRemoved(PeerId(4)));
}

TEST_F(MergeRules, CommitAndBumpEpochExcludeEachOther) {
  const Region bumped = After(target_, Kind::kBumpEpoch);
  EXPECT_FALSE(
      RegionAfter(bumped, {.kind = Kind::kCommit, .epoch = target_.epoch, .other = frozen_}));
  EXPECT_FALSE(RegionAfter(merged_, {.kind = Kind::kBumpEpoch, .epoch = target_.epoch}));
  EXPECT_EQ(InferMergeOutcome(frozen_, target_), MergeOutcome::kUnknown);
  EXPECT_EQ(InferMergeOutcome(frozen_, bumped), MergeOutcome::kAborted);
  EXPECT_EQ(InferMergeOutcome(frozen_, merged_), MergeOutcome::kCommitted);
}

TEST_F(MergeRules, ALaterMergeDoesNotProveThatAMergeWasAborted) {
  Region next = frozen_;
  next.id = RegionId(8);
  EXPECT_EQ(InferMergeOutcome(frozen_, After(merged_, Kind::kCommit, next)),
            MergeOutcome::kUnknown);
}

TEST_F(MergeRules, LaterMergesAllowARollbackIfTheyHadAMajorityOfTheSourcesStores) {
  source_.peers = {{PeerId(11), StoreId(1)},
                   {PeerId(12), StoreId(2)},
                   {PeerId(13), StoreId(3)},
                   {PeerId(14), StoreId(4), PeerRole::kLearner}};
  target_.peers = {{PeerId(21), StoreId(1)},
                   {PeerId(22), StoreId(2)},
                   {PeerId(23), StoreId(3)},
                   {PeerId(24), StoreId(4), PeerRole::kLearner}};
  const Region frozen = RegionAfter(source_, RecordingPrepare()).value_or(Region());
  ASSERT_TRUE(frozen.pending_merge);
  Region next = frozen;
  next.id = RegionId(8);
  Region later = After(After(target_, Kind::kCommit, frozen), Kind::kCommit, next);
  EXPECT_EQ(InferMergeOutcome(frozen, later), MergeOutcome::kAborted);
  later.peers[0] = {PeerId(25), StoreId(5)};
  EXPECT_EQ(InferMergeOutcome(frozen, later), MergeOutcome::kAborted);
  // The target has left store 2 and returned. That store may have kept a merged source meanwhile.
  later.peers[1].id = PeerId(26);
  EXPECT_EQ(InferMergeOutcome(frozen, later), MergeOutcome::kUnknown);
}

TEST_F(MergeRules, GoldenBytesWithTheTargetsLastPeer) {
  const std::string bytes = EncodeMerge(RecordingPrepare());
  EXPECT_EQ(bytes, "\x03\x01\x01\x09\x0b"s + EncodeRegion(target_) + "\x01");
  EXPECT_FALSE(DecodeMerge(bytes + "\x01").ok());
  EXPECT_FALSE(DecodeMerge(bytes.substr(0, bytes.size() - 1) + "\x02").ok());
  const Region frozen = RegionAfter(source_, DecodeMerge(bytes).value()).value_or(Region());
  const std::string stored = "\x19\x03\x00\x01m\x02\x09\x01\x04\x01\x00\x02\x06\x07\x00\x00\x05"s;
  EXPECT_EQ(EncodeRegion(frozen), stored);
  EXPECT_EQ(DecodeRegion(stored).value(), frozen);
  // The flag is valid only together with a pending merge.
  EXPECT_FALSE(DecodeRegion("\x11" + EncodeRegion(source_).substr(1) + "\x05").ok());
}

TEST_F(MergeRules, TheRangeOfASourceReplacedByASnapshotStaysReserved) {
  RegionMap map;
  ASSERT_TRUE(map.Claim(source_) && map.Claim(target_));
  map.TransferOnRelease(source_.id, merged_);
  map.Release(source_.id);
  EXPECT_FALSE(map.IsFree(source_));
}

TEST_F(MergeRules, GoldenBytesAndEveryTruncation) {
  const std::string frozen = "\x09\x03\x00\x01m\x02\x09\x01\x04\x01\x00\x02\x06\x07\x00\x00"s;
  EXPECT_EQ(EncodeRegion(frozen_), frozen);
  EXPECT_EQ(EncodeRegion(merged_), "\x05\x02\x00\x00\x06\x0a\x01\x05\x01\x00\x01\x03"s);
  EXPECT_EQ(DecodeRegion(EncodeRegion(merged_)).value(), merged_);
  const std::string bytes =
      EncodeMerge({.kind = Kind::kCommit, .epoch = target_.epoch, .other = frozen_});
  EXPECT_EQ(bytes, "\x03\x02\x06\x07\x10" + frozen);
  EXPECT_EQ(DecodeMerge(bytes).value().other, frozen_);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(DecodeMerge(bytes.substr(0, size)).ok()) << size;
  }
}

}  // namespace
}  // namespace rutile::store
