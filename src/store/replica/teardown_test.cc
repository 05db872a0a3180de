#include "store/replica/teardown.h"

#include <gtest/gtest.h>

namespace rutile::store {
namespace {

TEST(Teardown, FinishesOnceAndOnlyAfterApplyHasStopped) {
  Teardown teardown;
  EXPECT_TRUE(teardown.BeginRetiring());
  EXPECT_FALSE(teardown.BeginRetiring());
  EXPECT_FALSE(teardown.is_stopped());
  teardown.Stop(Teardown::Disposal::kDestroy);
  EXPECT_FALSE(teardown.CanFinish());
  teardown.OnApplyStopped({});
  EXPECT_TRUE(teardown.CanFinish());
  teardown.Finish();
  EXPECT_FALSE(teardown.CanFinish());
  EXPECT_TRUE(teardown.is_stopped());
}

TEST(Teardown, AMergeSourceHandsOverItsDataUnlessApplyIsStuck) {
  const PendingMerge merge{.target = RegionId(8)};
  const Region source{.pending_merge = merge};
  for (const bool is_stuck : {false, true}) {
    Teardown teardown;
    ASSERT_TRUE(teardown.AcceptMerge(source, merge));
    teardown.Stop(Teardown::Disposal::kMerge);
    EXPECT_FALSE(teardown.AcceptMerge(source, merge));
    EXPECT_EQ(RangeTransfer::kPending, teardown.merge_result());
    EXPECT_EQ(is_stuck ? Teardown::Disposal::kDestroy : Teardown::Disposal::kMerge,
              teardown.FinalizeDisposal(is_stuck));
    EXPECT_EQ(is_stuck ? RangeTransfer::kSourceLost : RangeTransfer::kComplete,
              teardown.merge_result());
  }
}

TEST(Teardown, ASourceThatPreparedAnotherMergeIsLost) {
  Teardown teardown;
  EXPECT_FALSE(teardown.AcceptMerge({.pending_merge = PendingMerge{}}, {.target = RegionId(8)}));
  EXPECT_EQ(RangeTransfer::kSourceLost, teardown.merge_result());
}

TEST(Teardown, TheNewestDescriptorMayComeFromAnotherStore) {
  Teardown teardown;
  teardown.OnApplyStopped({.epoch = {4, 1}});
  teardown.OnRemoteRegion({.epoch = {3, 1}});
  EXPECT_EQ(4u, teardown.newest_region().epoch.conf_version);
  teardown.OnRemoteRegion({.epoch = {6, 1}});
  teardown.OnRemoteRegion({.epoch = {5, 1}});
  EXPECT_EQ(6u, teardown.newest_region().epoch.conf_version);
}

}  // namespace
}  // namespace rutile::store
