#include "sim/checkers/gc_notice_checker.h"

#include <gtest/gtest.h>

namespace rutile::sim {
namespace {

TEST(NoticeJudge, WhatClientsCouldNotSeeIsNoReasonToRefuseThem) {
  NoticeJudge judge(Seconds(10));
  placement::State state;
  EXPECT_FALSE(judge.Judge(mvcc::Timestamp(), Seconds(1)));
  EXPECT_TRUE(judge.Judge(mvcc::Timestamp(100), Seconds(1)));
  state.gc_safe_point = 100;
  judge.Hear(state, Seconds(2));
  judge.Hear(state, Seconds(7));
  EXPECT_TRUE(judge.Judge(mvcc::Timestamp(100), Seconds(6)));
  EXPECT_FALSE(judge.Judge(mvcc::Timestamp(100), Seconds(7)));
  EXPECT_FALSE(judge.Judge(mvcc::Timestamp(90), Seconds(7)));
  EXPECT_TRUE(judge.Judge(mvcc::Timestamp(101), Seconds(99)));
  // Where nobody waits nothing is judged.
  EXPECT_FALSE(NoticeJudge(Duration()).Judge(mvcc::Timestamp(101), Seconds(1)));
}

}  // namespace
}  // namespace rutile::sim
