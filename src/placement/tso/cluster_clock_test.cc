#include "placement/tso/cluster_clock.h"

#include <gtest/gtest.h>

namespace rutile::placement {
namespace {

constexpr std::uint64_t kStart = 1'700'000'000'000;
constexpr std::uint64_t kHour = 3'600'000;

class FakeMachineClock final : public Clock {
 public:
  Instant Now() const override { return now; }
  std::uint64_t WallMillis() const override { return wall; }
  void Advance(std::uint64_t ms) {
    now += Milliseconds(static_cast<std::int64_t>(ms));
    wall += ms;
  }

  Instant now = Instant(Seconds(1000));
  std::uint64_t wall = kStart;
};

TEST(ClusterClock, IgnoresJumpsOfTheWallClock) {
  FakeMachineClock machine;
  ClusterClock clock(machine);
  EXPECT_EQ(clock.WallMillis(), kStart);
  machine.wall += kHour;
  machine.Advance(500);
  EXPECT_EQ(clock.WallMillis(), kStart + 500);
  machine.wall -= 3 * kHour;
  machine.Advance(500);
  EXPECT_EQ(clock.WallMillis(), kStart + 1000);
}

TEST(ClusterClock, DelayedHeartbeatHasLittleEffect) {
  FakeMachineClock machine;
  ClusterClock clock(machine);
  clock.Follow(kStart - 400);
  EXPECT_EQ(clock.WallMillis(), kStart - ClusterClock::kMaxSlewBackMs);
  clock.Follow(kStart - 3);  // This heartbeat has less delay.
  EXPECT_EQ(clock.WallMillis(), kStart - 3);
}

// This happens after a thread or a connection has stalled.
TEST(ClusterClock, StaleHeartbeatDoesNotStepItBack) {
  FakeMachineClock machine;
  ClusterClock clock(machine);
  clock.Follow(kStart);
  machine.Advance(60'000);
  for (std::uint64_t late = 9000; late > 0; late -= 1000) clock.Follow(machine.wall - late);
  EXPECT_EQ(clock.WallMillis(), machine.wall);
}

TEST(ClusterClock, StepsBackAfterBeingAheadForLong) {
  FakeMachineClock machine;
  ClusterClock clock(machine);
  clock.Follow(kStart);
  clock.Set(kStart + kHour);
  for (std::int64_t ms = 0; ms < ClusterClock::kStepBackDelayMs; ms += 1000) {
    clock.Follow(machine.wall);
    EXPECT_EQ(clock.WallMillis(), machine.wall + kHour);
    machine.Advance(1000);
  }
  clock.Follow(machine.wall);
  EXPECT_EQ(clock.WallMillis(), machine.wall);
}

TEST(ClusterClock, LeaderSlewsTowardTheWallClocks) {
  FakeMachineClock machine;
  ClusterClock clock(machine);
  std::uint64_t expected = kStart;
  for (int second = 1; second <= 10; ++second) {
    machine.Advance(1000);
    clock.SlewToward(machine.wall + kHour);
    expected += 1000 + ClusterClock::kMaxSlewForwardMs;
    EXPECT_EQ(clock.WallMillis(), expected);
  }
  machine.Advance(1000);
  clock.SlewToward(kStart);
  EXPECT_EQ(clock.WallMillis(), expected + 1000 - ClusterClock::kMaxSlewBackMs);
}

}  // namespace
}  // namespace rutile::placement
