#include "sim/checkers/gc_notice_checker.h"

#include <gtest/gtest.h>

namespace rutile::sim {
namespace {

TEST(GcNoticeChecker, RequiresASafePointToBeAnnouncedInAdvance) {
  GcNoticeChecker checker(Seconds(10));
  placement::State state;
  EXPECT_FALSE(checker.Check(mvcc::Timestamp(), Seconds(1)));
  EXPECT_TRUE(checker.Check(mvcc::Timestamp(100), Seconds(1)));
  state.gc_safe_point = 100;
  checker.RecordSafePoint(state, Seconds(2));
  checker.RecordSafePoint(state, Seconds(7));
  EXPECT_TRUE(checker.Check(mvcc::Timestamp(100), Seconds(6)));
  EXPECT_FALSE(checker.Check(mvcc::Timestamp(100), Seconds(7)));
  EXPECT_FALSE(checker.Check(mvcc::Timestamp(90), Seconds(7)));
  EXPECT_TRUE(checker.Check(mvcc::Timestamp(101), Seconds(99)));
  // Without a notice period, nothing is checked.
  EXPECT_FALSE(GcNoticeChecker(Duration()).Check(mvcc::Timestamp(101), Seconds(1)));
}

}  // namespace
}  // namespace rutile::sim
