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

  Region source_{.id = RegionId(3),
                 .end_key = "m",
                 .epoch = {.conf_version = 1, .version = 9},
                 .peers = {{PeerId(4), StoreId(1)}}};
  Region target_{.id = RegionId(2),
                 .start_key = "m",
                 .epoch = {.conf_version = 6, .version = 7},
                 .peers = {{PeerId(5), StoreId(1)}}};
  Region frozen_ = After(source_, Kind::kFreeze, target_);
  Region merged_ = After(target_, Kind::kAbsorb, frozen_);
};

TEST_F(MergeRules, OnlyNeighborsWithVotersOnTheSameStoresMerge) {
  EXPECT_TRUE(CanMerge(source_, target_));
  EXPECT_FALSE(CanMerge(frozen_, target_));
  EXPECT_FALSE(CanMerge(merged_, merged_));  // The last key is not before the first.
  Region other = target_;
  other.peers.push_back({PeerId(6), StoreId(2), PeerRole::kLearner});
  EXPECT_FALSE(CanMerge(source_, other));
  other = target_;
  other.start_key = "n";
  EXPECT_FALSE(CanMerge(source_, other));
}

TEST_F(MergeRules, TheMergedRegionIsNewerThanBoth) {
  EXPECT_EQ(merged_.start_key, "");
  EXPECT_EQ(merged_.epoch.version, 10u);
  EXPECT_TRUE(AsAbsorbed(frozen_).HasRemoved(PeerId(4)));
  EXPECT_FALSE(frozen_.HasRemoved(PeerId(4)));
}

TEST_F(MergeRules, OfAbsorbAndTouchOnlyTheFirstCounts) {
  const Region touched = After(target_, Kind::kTouch);
  EXPECT_FALSE(
      RegionAfter(touched, {.kind = Kind::kAbsorb, .epoch = target_.epoch, .other = frozen_}));
  EXPECT_FALSE(RegionAfter(merged_, {.kind = Kind::kTouch, .epoch = target_.epoch}));
  EXPECT_EQ(FateOf(frozen_, target_), Fate::kUnknown);
  EXPECT_EQ(FateOf(frozen_, touched), Fate::kSpared);
  EXPECT_EQ(FateOf(frozen_, merged_), Fate::kAbsorbed);
}

TEST_F(MergeRules, ALaterMergeIsNoProofThatTheSourceWasSpared) {
  Region next = frozen_;
  next.id = RegionId(8);
  EXPECT_EQ(FateOf(frozen_, After(merged_, Kind::kAbsorb, next)), Fate::kUnknown);
}

TEST_F(MergeRules, NobodyElseGetsTheKeysOfASourceThatASnapshotEnds) {
  RegionMap map;
  ASSERT_TRUE(map.Claim(source_) && map.Claim(target_));
  map.Bequeath(source_.id, merged_);
  map.Release(source_.id);
  EXPECT_FALSE(map.IsFree(source_));
}

TEST_F(MergeRules, GoldenBytesAndEveryTruncation) {
  const std::string frozen = "\x09\x03\x00\x01m\x02\x09\x01\x04\x01\x00\x02\x06\x07\x00\x00"s;
  EXPECT_EQ(EncodeRegion(frozen_), frozen);
  EXPECT_EQ(EncodeRegion(merged_), "\x05\x02\x00\x00\x06\x0a\x01\x05\x01\x00\x01\x03"s);
  EXPECT_EQ(DecodeRegion(EncodeRegion(merged_)).value(), merged_);
  const std::string bytes =
      EncodeMerge({.kind = Kind::kAbsorb, .epoch = target_.epoch, .other = frozen_});
  EXPECT_EQ(bytes, "\x03\x02\x06\x07\x10" + frozen);
  EXPECT_EQ(DecodeMerge(bytes).value().other, frozen_);
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(DecodeMerge(bytes.substr(0, size)).ok()) << size;
  }
}

}  // namespace
}  // namespace rutile::store
