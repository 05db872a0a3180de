#include "raft/state/backpressure.h"

#include <gtest/gtest.h>

namespace rutile::raft {
namespace {

TEST(Backpressure, LimitsCapacityAboveHalfTheLimitAndReportsRecoveryOnce) {
  constexpr std::size_t kLimit = Entry::kOverheadBytes + 10;
  Backpressure pressure;
  pressure.OnDispatched({.entries = {{.id = {Term(1), Index(1)}}}});
  EXPECT_EQ(kUnlimitedCapacity, pressure.FreeCapacity(2 * Entry::kOverheadBytes));
  EXPECT_EQ(10u, pressure.FreeCapacity(kLimit));
  pressure.OnAdvertised(10);
  EXPECT_FALSE(pressure.TakeRecovery(kLimit));

  pressure.OnApplied(Index(1));
  EXPECT_TRUE(pressure.TakeRecovery(kLimit));
  EXPECT_FALSE(pressure.TakeRecovery(kLimit));
}

}  // namespace
}  // namespace rutile::raft
