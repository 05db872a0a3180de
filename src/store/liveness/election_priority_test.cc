#include "store/liveness/election_priority.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace rutile::store {
namespace {

TEST(ElectionPriority, EachWorseConditionRanksLower) {
  ElectionPriority priority;
  EXPECT_EQ(3, priority.Value(3, false));
  priority.ObserveLogWait({}, Seconds(1), Seconds(1));
  std::int32_t previous = priority.Value(3, false);
  EXPECT_LT(previous, 0);
  for (const DiskCondition disk : {DiskCondition::kAlmostFull, DiskCondition::kFull,
                                   DiskCondition::kExhausted, DiskCondition::kStalled}) {
    EXPECT_TRUE(priority.ObserveDisk(disk));
    EXPECT_LT(priority.Value(3, false), previous);
    previous = priority.Value(3, false);
  }
  EXPECT_LT(priority.Value(3, /*is_damaged=*/true), previous);
}

TEST(ElectionPriority, ASlowLogIsTrustedOnlyAfterTenFastSeconds) {
  ElectionPriority priority;
  EXPECT_TRUE(priority.ObserveLogWait({}, Seconds(1), Seconds(1)));
  EXPECT_FALSE(priority.ObserveLogWait(Instant(Seconds(9)), {}, Seconds(1)));
  EXPECT_TRUE(priority.ObserveLogWait(Instant(Seconds(10)), {}, Seconds(1)));
  EXPECT_EQ(3, priority.Value(3, false));
}

TEST(ElectionPriority, OnlyAWorseLeaderOrABetterFollowerCanMoveLeadership) {
  ElectionPriority priority;
  priority.ObserveDisk(DiskCondition::kAlmostFull);
  EXPECT_TRUE(priority.CouldMoveLeadership(DiskCondition::kFull, /*is_leader=*/true));
  EXPECT_FALSE(priority.CouldMoveLeadership(DiskCondition::kFull, /*is_leader=*/false));
  EXPECT_TRUE(priority.CouldMoveLeadership(DiskCondition::kHealthy, /*is_leader=*/false));
}

}  // namespace
}  // namespace rutile::store
