#include "store/apply/apply_backlog.h"

#include <gtest/gtest.h>

#include <string>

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

ApplyWork WorkOfOneEntry(std::size_t bytes) {
  return {.slice = {.entries = {{.payload = Bytes(std::string(bytes, 'x'))}}}};
}

TEST(ApplyBacklog, DelayedWorkNeedsOneTimer) {
  ApplyBacklog backlog;
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(ApplyBacklog::Action::kStartTimer, backlog.PushDelayed(WorkOfOneEntry(1)));
    EXPECT_EQ(ApplyBacklog::Action::kNone, backlog.PushDelayed(WorkOfOneEntry(1)));
    EXPECT_TRUE(backlog.OnTimer());
    EXPECT_EQ(2u, backlog.Take().size());
  }
}

TEST(ApplyBacklog, DelayedWorkIsBoundedByEntriesAndBytes) {
  ApplyBacklog backlog;
  for (std::size_t i = 1; i < ApplyBacklog::kMaxDelayedEntries; ++i) {
    EXPECT_NE(ApplyBacklog::Action::kSchedule, backlog.PushDelayed(WorkOfOneEntry(1)));
  }
  EXPECT_EQ(ApplyBacklog::Action::kSchedule, backlog.PushDelayed(WorkOfOneEntry(1)));
  EXPECT_FALSE(backlog.OnTimer()) << "a task is already scheduled";
  EXPECT_EQ(ApplyBacklog::kMaxDelayedEntries, backlog.Take().size());
  EXPECT_EQ(ApplyBacklog::Action::kStartTimer, backlog.PushDelayed(WorkOfOneEntry(1)));
  EXPECT_EQ(ApplyBacklog::Action::kSchedule,
            backlog.PushDelayed(WorkOfOneEntry(ApplyBacklog::kMaxDelayedBytes)));
}

}  // namespace
}  // namespace rutile::store
