#include "sim/checkers/merge_checker.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/keys.h"
#include "store/admin/merge.h"
#include "store/region/tombstone.h"

namespace rutile::sim {
namespace {

using ::testing::StartsWith;

class MergeCheckerTest : public ::testing::Test {
 protected:
  std::string Write(std::uint64_t store, const store::Region& region, bool with_tombstone = false) {
    engine::WriteBatch batch;
    batch.Put(engine::ColumnFamily::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
    if (with_tombstone) {
      batch.Put(engine::ColumnFamily::kMeta, codec::TombstoneKey(prepared_.id),
                store::EncodeTombstone({.peer = PeerId(5), .last = AsMergedSource(prepared_)}));
    }
    return checker_.OnWrite(StoreId(store), batch, mvcc::Timestamp(100)).value_or("");
  }

  const store::Region prepared_{.id = RegionId(3),
                                .epoch = {.conf_version = 2},
                                .peers = {{PeerId(4), StoreId(1)}, {PeerId(5), StoreId(2)}},
                                .pending_merge = store::PendingMerge{.target = RegionId(2)}};
  const store::Region rolled_back_{.id = RegionId(3), .epoch = {.conf_version = 3}};
  const store::Region merged_{.id = RegionId(2), .merges = 1, .last_merge_source = RegionId(3)};
  MergeChecker checker_;
};

TEST_F(MergeCheckerTest, AMergedSourceStaysPreparedAndBoundsMaxTs) {
  EXPECT_EQ(Write(1, prepared_), "");
  EXPECT_EQ(Write(2, prepared_), "");
  EXPECT_EQ(Write(1, merged_, /*buries=*/true), "");
  EXPECT_FALSE(checker_.OnStoredRegion(StoreId(2), prepared_));
  EXPECT_TRUE(checker_.OnStoredRegion(StoreId(2), rolled_back_));
  EXPECT_FALSE(checker_.OnMaxTsSynced(merged_, mvcc::Timestamp(100)));
  EXPECT_TRUE(checker_.OnMaxTsSynced(merged_, mvcc::Timestamp(99)));
  EXPECT_THAT(Write(2, rolled_back_), StartsWith("merge 1"));
}

TEST_F(MergeCheckerTest, ARolledBackMergeMustNotCommit) {
  Write(1, rolled_back_);
  EXPECT_THAT(Write(2, merged_, /*buries=*/true), StartsWith("merge 1"));
}

TEST_F(MergeCheckerTest, AllPeersMustPrepareBeforeTheCommit) {
  Write(1, prepared_);
  EXPECT_THAT(Write(1, merged_, /*buries=*/true), StartsWith("merge 2"));
}

TEST_F(MergeCheckerTest, ASourceTombstoneRequiresACommittedMerge) {
  EXPECT_THAT(Write(1, {.id = RegionId(2)}, /*buries=*/true), StartsWith("merge 3"));
}

}  // namespace
}  // namespace rutile::sim
