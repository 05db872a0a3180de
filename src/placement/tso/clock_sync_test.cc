#include "placement/tso/clock_sync.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"
#include "placement/tso/timekeeper.h"

namespace rutile::placement {
namespace {

class ClockSyncTest : public PlacementFixture {
 protected:
  static constexpr std::uint64_t kStartMs = ManualClock::kStartMs;

  void ReceiveLeaderTime(std::uint64_t term, std::uint64_t ms) {
    clock_sync_.OnHeartbeat({.store = StoreId(2),
                             .wall_ms = kStartMs,
                             .leader_time = StoreHeartbeat::LeaderTime{Term(term), ms},
                             .cluster_ms = ms},
                            /*is_own=*/false, clock_.Now());
  }
};

TEST_F(ClockSyncTest, FollowsTheLeaderButNotADeposedOne) {
  ReceiveLeaderTime(5, kStartMs + 10'000);
  EXPECT_EQ(clock_.WallMillis(), kStartMs + 10'000);
  ReceiveLeaderTime(4, kStartMs + 90'000);
  EXPECT_EQ(clock_.WallMillis(), kStartMs + 10'000);
}

TEST_F(ClockSyncTest, StartingNodeTakesTheTimeFromAnyNodeThatHasIt) {
  EXPECT_FALSE(clock_.IsWallTimeKnown());
  clock_sync_.OnHeartbeat({.store = StoreId(3), .cluster_ms = 5000}, false, clock_.Now());
  EXPECT_FALSE(clock_sync_.Establish(kStartMs));
  EXPECT_EQ(clock_.ExpirySeconds(), 5U);
}

TEST_F(ClockSyncTest, TimeNeedsAMajorityAgainAfterASuspend) {
  const auto is_trusted_if_others_show = [this](std::uint64_t ms) {
    for (const StoreId store : {StoreId(2), StoreId(3)}) {
      clock_sync_.OnHeartbeat({.store = store, .wall_ms = ms}, false, clock_.Now());
    }
    clock_sync_.SetCluster({StoreId(1), StoreId(2), StoreId(3)}, /*is_held=*/false);
    return clock_sync_.IsTrusted();
  };
  clock_sync_.Establish(kStartMs);
  EXPECT_TRUE(is_trusted_if_others_show(kStartMs));
  machine_clock_.Advance(Seconds(3600));
  EXPECT_FALSE(clock_sync_.IsTrusted());
  EXPECT_FALSE(is_trusted_if_others_show(kStartMs));
  EXPECT_TRUE(is_trusted_if_others_show(kStartMs + 3'600'000));
}

TEST_F(ClockSyncTest, NothingExpiresUntilAJumpOfAllLocalClocksIsUndone) {
  const TrustedClock trusted(clock_, clock_sync_);
  const auto tick = [&] {
    clock_sync_.OnHeartbeat({.store = StoreId(3), .wall_ms = kStartMs}, false, clock_.Now());
    ReceiveLeaderTime(1, kStartMs);
    clock_sync_.SetCluster({StoreId(1), StoreId(2), StoreId(3)}, /*is_held=*/false);
    return trusted.ExpirySeconds();
  };
  EXPECT_EQ(tick(), kStartMs / 1000);
  for (const Duration jump : {Seconds(25), Seconds(3600)}) {
    machine_clock_.Advance(jump);
    EXPECT_EQ(trusted.ExpirySeconds(), 0U);
    for (int i = 0; i < 3; ++i) EXPECT_EQ(tick(), 0U);
    EXPECT_EQ(tick(), kStartMs / 1000);
  }
}

TEST_F(ClockSyncTest, ClockJustBelowTheSavedTimeOutvotesALaterOne) {
  const ClockReadings clocks{.wall_ms = {kStartMs - 15'000, kStartMs + 3'600'000}, .nodes = 3};
  EXPECT_EQ(ChooseStartTime(clocks, kStartMs, /*is_held=*/false), kStartMs);
}

TEST_F(ClockSyncTest, HalfOfANewClusterOutvotesASlowClockUnlessThatIsATie) {
  constexpr std::uint64_t kSlowMs = kStartMs - 3'600'000;
  const auto start_of = [](std::vector<std::uint64_t> wall_ms) {
    return ChooseStartTime({.wall_ms = std::move(wall_ms), .nodes = 4}, 0, /*is_held=*/false);
  };
  EXPECT_EQ(start_of({kSlowMs, kStartMs, kStartMs}), kStartMs);
  EXPECT_EQ(start_of({kStartMs, kStartMs, kStartMs + 3'600'000}), kStartMs);
  EXPECT_EQ(start_of({kSlowMs, kStartMs}), kSlowMs);
  EXPECT_EQ(start_of({kSlowMs, kSlowMs, kStartMs, kStartMs}), kSlowMs);
}

TEST_F(ClockSyncTest, ClocksThatRoughlyAgreeOutvoteASavedTimeThatElectionsHaveRaised) {
  const ClockReadings clocks{
      .wall_ms = {kStartMs - 900, kStartMs, kStartMs + 3500, kStartMs + 8400}, .nodes = 4};
  for (const bool is_held : {false, true}) {
    EXPECT_EQ(ChooseStartTime(clocks, kStartMs + 27'000, is_held), kStartMs + 3500);
    EXPECT_EQ(ChooseStartTime(clocks, kStartMs + 3'600'000, is_held), kStartMs + 3'600'000);
  }
}

TEST_F(ClockSyncTest, LeaderOfAnEarlierReleaseNeedsAMajority) {
  clock_sync_.SetCluster({StoreId(1), StoreId(2), StoreId(3)}, /*is_held=*/false);
  const StoreHeartbeat wrong{.store = StoreId(2),
                             .wall_ms = 2 * kStartMs,
                             .leader_time = StoreHeartbeat::LeaderTime{Term(1), 2 * kStartMs}};
  for (const StoreId store : {StoreId(1), StoreId(3)}) {
    EXPECT_FALSE(clock_.IsWallTimeKnown());
    clock_sync_.OnHeartbeat({.store = store, .wall_ms = kStartMs}, store == StoreId(1),
                            clock_.Now());
    clock_sync_.OnHeartbeat(wrong, false, clock_.Now());
  }
  EXPECT_EQ(clock_.ExpirySeconds(), kStartMs / 1000);
}

}  // namespace
}  // namespace rutile::placement
