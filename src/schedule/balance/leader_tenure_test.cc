#include "schedule/balance/leader_tenure.h"

#include <gtest/gtest.h>

namespace rutile::schedule {
namespace {

TEST(LeaderTenure, RestartsWithANewTermAndAfterAPause) {
  LeaderTenure tenure;
  EXPECT_TRUE(tenure.Observe(Term(5), Instant(Seconds(10))));
  EXPECT_FALSE(tenure.Observe(Term(5), Instant(Seconds(12))));
  EXPECT_EQ(tenure.length(), Seconds(2));
  EXPECT_TRUE(tenure.Observe(Term(7), Instant(Seconds(13))));
  EXPECT_EQ(tenure.length(), Duration());
  EXPECT_TRUE(tenure.Observe(Term(7), Instant(Seconds(600))));
  EXPECT_EQ(tenure.length(), Duration());
}

TEST(LeaderTenure, ALongPlanIsNotAPause) {
  LeaderTenure tenure;
  tenure.Observe(Term(5), Instant(Seconds(10)));
  tenure.SkipTo(Instant(Seconds(15)));
  EXPECT_FALSE(tenure.Observe(Term(5), Instant(Seconds(16))));
}

}  // namespace
}  // namespace rutile::schedule
