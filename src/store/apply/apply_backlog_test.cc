#include "store/apply/apply_backlog.h"

#include <gtest/gtest.h>

namespace rutile::store {
namespace {

TEST(ApplyBacklog, OneTaskTakesAllOrdinaryWork) {
  ApplyBacklog backlog;
  EXPECT_TRUE(backlog.Push({}));
  EXPECT_FALSE(backlog.Push({}));
  EXPECT_EQ(2u, backlog.Take().size());
  EXPECT_FALSE(backlog.TryScheduleIfReady());
  EXPECT_TRUE(backlog.Push({}));
}

TEST(ApplyBacklog, AMergeStepGetsATaskOfItsOwn) {
  ApplyBacklog backlog;
  for (const bool is_merge : {false, true, false})
    static_cast<void>(backlog.Push({.is_merge = is_merge}));
  for (int task = 0; task < 3; ++task) {
    EXPECT_EQ(1u, backlog.Take().size());
    EXPECT_EQ(task < 2, backlog.TryScheduleIfReady());
  }
}

TEST(ApplyBacklog, AnInstallBlocksLaterWorkUntilItIsAllowed) {
  ApplyBacklog backlog;
  EXPECT_TRUE(backlog.Push({.install = LogId{}}));
  EXPECT_FALSE(backlog.Push({.install = LogId{}}));
  EXPECT_TRUE(backlog.Take().empty());
  EXPECT_FALSE(backlog.TryScheduleIfReady());
  EXPECT_TRUE(backlog.AllowInstall());
  EXPECT_EQ(1u, backlog.Take().size());
  EXPECT_FALSE(backlog.TryScheduleIfReady());
}

}  // namespace
}  // namespace rutile::store
