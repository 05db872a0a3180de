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
