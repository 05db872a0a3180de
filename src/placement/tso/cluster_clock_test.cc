#include "placement/tso/cluster_clock.h"

#include <gtest/gtest.h>

namespace rutile::placement {
namespace {

constexpr std::uint64_t kStart = 1'700'000'000'000;
constexpr std::uint64_t kHour = 3'600'000;

class Machine final : public Clock {
 public:
  Instant Now() const override { return now; }
  std::uint64_t WallMillis() const override { return wall; }
  void Pass(std::uint64_t ms) {
    now += Milliseconds(static_cast<std::int64_t>(ms));
    wall += ms;
  }

  Instant now = Instant(Seconds(1000));
  std::uint64_t wall = kStart;
};

TEST(ClusterClock, GoesOnAtItsSpeedWhenTheWallClockJumps) {
  Machine machine;
  ClusterClock clock(machine);
  EXPECT_EQ(clock.WallMillis(), kStart);
  machine.wall += kHour;
  machine.Pass(500);
  EXPECT_EQ(clock.WallMillis(), kStart + 500);
  machine.wall -= 3 * kHour;
  machine.Pass(500);
  EXPECT_EQ(clock.WallMillis(), kStart + 1000);
}

// The clock of a node was an hour ahead, and was put right while the node was down.
TEST(ClusterClock, IsNeverBehindWhatWasStored) {
  Machine machine;
  ClusterClock clock(machine);
  clock.AtLeast(kStart + kHour);
  machine.Pass(10);
  EXPECT_EQ(clock.WallMillis(), kStart + kHour + 10);
  clock.AtLeast(kStart);
  EXPECT_EQ(clock.WallMillis(), kStart + kHour + 10);
}

TEST(ClusterClock, ANodeThatStartsTakesTheLeadersTime) {
  Machine machine;
  for (const std::uint64_t leader : {kStart - kHour, kStart + kHour}) {
    ClusterClock clock(machine);
    clock.Follow(leader);
    EXPECT_EQ(clock.WallMillis(), leader);
  }
}

TEST(ClusterClock, MessagesThatTakeLongHoldNobodyBack) {
  Machine machine;
  ClusterClock clock(machine);
  clock.Follow(kStart - 400);
  EXPECT_EQ(clock.WallMillis(), kStart - ClusterClock::kBackMs);
  clock.Follow(kStart - 3);  // A quicker one.
  EXPECT_EQ(clock.WallMillis(), kStart - 3);
}

// As after a thread or a link that stood still.
TEST(ClusterClock, AMessageOfLongAgoDoesNotSetItBack) {
  Machine machine;
  ClusterClock clock(machine);
  clock.Follow(kStart);
  machine.Pass(60'000);
  for (std::uint64_t late = 9000; late > 0; late -= 1000) clock.Follow(machine.wall - late);
  EXPECT_EQ(clock.WallMillis(), machine.wall);
}

TEST(ClusterClock, WhoIsAheadForLongGoesBack) {
  Machine machine;
  ClusterClock clock(machine);
  clock.Follow(kStart);
  clock.AtLeast(kStart + kHour);
  for (std::int64_t ms = 0; ms < ClusterClock::kDoubtMs; ms += 1000) {
    clock.Follow(machine.wall);
    EXPECT_EQ(clock.WallMillis(), machine.wall + kHour);
    machine.Pass(1000);
  }
  clock.Follow(machine.wall);
  EXPECT_EQ(clock.WallMillis(), machine.wall);
}

TEST(ClusterClock, ALeaderNearsTheWallClocksSlowly) {
  Machine machine;
  ClusterClock clock(machine);
  std::uint64_t shown = kStart;
  for (int second = 1; second <= 10; ++second) {
    machine.Pass(1000);
    clock.Near(machine.wall + kHour);
    shown += 1000 + ClusterClock::kForwardMs;
    EXPECT_EQ(clock.WallMillis(), shown);
  }
  machine.Pass(1000);
  clock.Near(kStart);
  EXPECT_EQ(clock.WallMillis(), shown + 1000 - ClusterClock::kBackMs);
}

}  // namespace
}  // namespace rutile::placement
