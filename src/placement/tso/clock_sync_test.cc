#include "placement/tso/clock_sync.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

class ClockSyncTest : public PlacementFixture {
 protected:
  static constexpr std::uint64_t kStartMs = ManualClock::kStartMs;

  void ReceiveLeaderTime(std::uint64_t term, std::uint64_t ms) {
    clock_sync_.OnHeartbeat({.store = StoreId(2),
                             .wall_ms = kStartMs,
                             .leader_time = StoreHeartbeat::LeaderTime{Term(term), ms}},
                            /*is_own=*/false, clock_.Now());
  }
};

TEST_F(ClockSyncTest, FollowsTheLeaderButNotADeposedOne) {
  ReceiveLeaderTime(5, kStartMs + 10'000);
  EXPECT_EQ(clock_.WallMillis(), kStartMs + 10'000);
  ReceiveLeaderTime(4, kStartMs + 90'000);
  EXPECT_EQ(clock_.WallMillis(), kStartMs + 10'000);
}

TEST_F(ClockSyncTest, UnsynchronizedLeaderAdvancesToOneWindowBelowTheBound) {
  clock_sync_.OnElected(kStartMs + 20'000);
  EXPECT_EQ(clock_.WallMillis(), kStartMs + 17'000);
}

TEST_F(ClockSyncTest, SynchronizedLeaderKeepsItsTime) {
  ReceiveLeaderTime(1, kStartMs);
  clock_sync_.OnElected(kStartMs + 20'000);
  EXPECT_EQ(clock_.WallMillis(), kStartMs);
}

TEST_F(ClockSyncTest, SlewsOneStepTowardTheWallClocks) {
  ReceiveLeaderTime(1, kStartMs + 10'000);
  clock_sync_.Slew();
  EXPECT_EQ(clock_.WallMillis(), kStartMs + 10'000 - ClusterClock::kMaxSlewBackMs);
}

}  // namespace
}  // namespace rutile::placement
