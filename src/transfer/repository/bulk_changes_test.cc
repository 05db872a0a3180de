#include "transfer/repository/bulk_changes.h"

#include <gtest/gtest.h>

#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

BackupBulkChange ImportAt(std::uint64_t first, std::uint64_t last, const KeyRange& keys = {},
                          bool is_raw = false) {
  BackupBulkChange gap;
  *gap.mutable_range() = RangeOf(is_raw, keys);
  gap.set_first_ts(first);
  gap.set_last_ts(last);
  return gap;
}

TEST(BackupBulkChanges, AGapAffectsOnlyThePeriodsThatOverlapIt) {
  BulkChanges changes;
  *changes.Add() = ImportAt(20, 30);
  EXPECT_FALSE(CoverageOf(changes, 10, 19).first_gap);
  EXPECT_TRUE(CoverageOf(changes, 10, 20).first_gap);
  EXPECT_TRUE(CoverageOf(changes, 29, 40).first_gap);
  EXPECT_FALSE(CoverageOf(changes, 30, 40).first_gap);
}

TEST(BackupBulkChanges, MissingRawHistoryIsAGapUnlessItIsMissingThroughout) {
  BulkChanges changes;
  AddGap(MissingRawHistory(10, 20), kMaxLogGaps, &changes);
  AddGap(ImportAt(15, 15, {}, /*is_raw=*/true), kMaxLogGaps, &changes);
  AddGap(MissingRawHistory(20, 30), kMaxLogGaps, &changes);
  EXPECT_EQ(changes.size(), 2);
  EXPECT_FALSE(CoverageOf(changes, 10, 30).has_raw_history);
  EXPECT_FALSE(CoverageOf(changes, 10, 30).first_gap);
  EXPECT_TRUE(CoverageOf(changes, 10, 31).first_gap);
  EXPECT_TRUE(CoverageOf(changes, 9, 30).first_gap);
  EXPECT_TRUE(CoverageOf(changes, 30, 40).has_raw_history);
  EXPECT_FALSE(CoverageOf(changes, 30, 40).first_gap);
}

TEST(BackupBulkChanges, TooManyGapsAreMergedIntoWiderOnes) {
  BulkChanges changes;
  AddGap(ImportAt(10, 10, {"a", "b"}), 2, &changes);
  AddGap(ImportAt(50, 51, {"m", "n"}), 2, &changes);
  AddGap(ImportAt(53, 55, {"c", "d"}), 2, &changes);
  ASSERT_EQ(changes.size(), 2);
  EXPECT_EQ(changes[1].SerializeAsString(), ImportAt(50, 55, {"c", "n"}).SerializeAsString());
}

TEST(BackupBulkChanges, ARangeDeletionRemovesOnlyOlderVersionsInItsRange) {
  RangeDeletions deletions;
  deletions.Add({"b", "y"}, 10);
  deletions.Add({"d", "f"}, 20);
  deletions.Add({"x", ""}, 30);
  EXPECT_FALSE(deletions.Removes("a", 1));
  EXPECT_TRUE(deletions.Removes("b", 9));
  EXPECT_FALSE(deletions.Removes("b", 11));
  EXPECT_TRUE(deletions.Removes("e", 19));
  EXPECT_TRUE(deletions.Removes("f", 9));
  EXPECT_FALSE(deletions.Removes("f", 19));
  EXPECT_TRUE(deletions.Removes("z", 29));
}

}  // namespace
}  // namespace rutile::backup
