#include "sim/checkers/merge_checker.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/keys.h"
#include "store/admin/merge.h"
#include "store/region/tombstone.h"

namespace rutile::sim {
namespace {

using ::testing::StartsWith;

class MergeJudgeTest : public ::testing::Test {
 protected:
  std::string Write(std::uint64_t store, const store::Region& region, bool buries = false) {
    engine::WriteBatch batch;
    batch.Put(engine::Family::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
    if (buries) {
      batch.Put(engine::Family::kMeta, codec::TombstoneKey(frozen_.id),
                store::EncodeTombstone({.peer = PeerId(5), .last = AsAbsorbed(frozen_)}));
    }
    return judge_.OnWrite(StoreId(store), batch, mvcc::Timestamp(100)).value_or("");
  }

  const store::Region frozen_{.id = RegionId(3),
                              .epoch = {.conf_version = 2},
                              .peers = {{PeerId(4), StoreId(1)}, {PeerId(5), StoreId(2)}},
                              .frozen = store::Freeze{.target = RegionId(2)}};
  const store::Region thawed_{.id = RegionId(3), .epoch = {.conf_version = 3}};
  const store::Region merged_{.id = RegionId(2), .merges = 1, .absorbed = RegionId(3)};
  MergeJudge judge_;
};

TEST_F(MergeJudgeTest, WhatIsAbsorbedStaysFrozenAndItsReadsCount) {
  EXPECT_EQ(Write(1, frozen_), "");
  EXPECT_EQ(Write(2, frozen_), "");
  EXPECT_EQ(Write(1, merged_, /*buries=*/true), "");
  EXPECT_FALSE(judge_.OnHeld(StoreId(2), frozen_));
  EXPECT_TRUE(judge_.OnHeld(StoreId(2), thawed_));
  EXPECT_FALSE(judge_.OnChoosing(merged_, mvcc::Timestamp(100)));
  EXPECT_TRUE(judge_.OnChoosing(merged_, mvcc::Timestamp(99)));
  EXPECT_THAT(Write(2, thawed_), StartsWith("merge 1"));
}

TEST_F(MergeJudgeTest, WhatIsThawedIsNotAbsorbed) {
  Write(1, thawed_);
  EXPECT_THAT(Write(2, merged_, /*buries=*/true), StartsWith("merge 1"));
}

TEST_F(MergeJudgeTest, AllMembersFreezeFirst) {
  Write(1, frozen_);
  EXPECT_THAT(Write(1, merged_, /*buries=*/true), StartsWith("merge 2"));
}

TEST_F(MergeJudgeTest, ASourceGoesOnlyByProof) {
  EXPECT_THAT(Write(1, {.id = RegionId(2)}, /*buries=*/true), StartsWith("merge 3"));
}

}  // namespace
}  // namespace rutile::sim
