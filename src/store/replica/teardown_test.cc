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
  const Freeze freeze{.target = RegionId(8)};
  const Region source{.frozen = freeze};
  for (const bool is_stuck : {false, true}) {
    Teardown teardown;
    ASSERT_TRUE(teardown.AcceptMerge(source, freeze));
    teardown.Stop(Teardown::Disposal::kMerge);
    EXPECT_FALSE(teardown.AcceptMerge(source, freeze));
    EXPECT_EQ(Room::kNotYet, teardown.merge_result());
    EXPECT_EQ(is_stuck ? Teardown::Disposal::kDestroy : Teardown::Disposal::kMerge,
              teardown.Dispose(is_stuck));
    EXPECT_EQ(is_stuck ? Room::kSourceLost : Room::kMade, teardown.merge_result());
  }
}

TEST(Teardown, ASourceThatIsFrozenForAnotherMergeIsLost) {
  Teardown teardown;
  EXPECT_FALSE(teardown.AcceptMerge({.frozen = Freeze{}}, {.target = RegionId(8)}));
  EXPECT_EQ(Room::kSourceLost, teardown.merge_result());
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
