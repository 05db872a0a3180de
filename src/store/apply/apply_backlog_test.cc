#include "store/apply/apply_backlog.h"

#include <gtest/gtest.h>

namespace rutile::store {
namespace {

TEST(ApplyBacklog, OneTurnTakesAllOrdinaryWork) {
  ApplyBacklog backlog;
  EXPECT_TRUE(backlog.Push({}));
  EXPECT_FALSE(backlog.Push({}));
  EXPECT_EQ(2u, backlog.Take().size());
  EXPECT_FALSE(backlog.RequestTurnIfReady());
  EXPECT_TRUE(backlog.Push({}));
}

TEST(ApplyBacklog, AMergeStepGetsATurnOfItsOwn) {
  ApplyBacklog backlog;
  for (const bool merges : {false, true, false})
    static_cast<void>(backlog.Push({.merges = merges}));
  for (int turn = 0; turn < 3; ++turn) {
    EXPECT_EQ(1u, backlog.Take().size());
    EXPECT_EQ(turn < 2, backlog.RequestTurnIfReady());
  }
}

TEST(ApplyBacklog, AnInstallBlocksLaterWorkUntilItIsAllowed) {
  ApplyBacklog backlog;
  EXPECT_TRUE(backlog.Push({.install = LogId{}}));
  EXPECT_FALSE(backlog.Push({.install = LogId{}}));
  EXPECT_TRUE(backlog.Take().empty());
  EXPECT_FALSE(backlog.RequestTurnIfReady());
  EXPECT_TRUE(backlog.AllowInstall());
  EXPECT_EQ(1u, backlog.Take().size());
  EXPECT_FALSE(backlog.RequestTurnIfReady());
}

}  // namespace
}  // namespace rutile::store
