// Tests that a reset of the TSO is durable, and that it leaves the cluster time alone.

#include "placement/reset_timestamp.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "sim/cluster/cluster.h"

namespace rutile::sim {
namespace {

class TimestampReset : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  static constexpr std::size_t kMachines = 3;
  static constexpr std::int64_t kHourMs = 3'600'000;
  static constexpr Duration kMaxLead = Milliseconds(24 * kHourMs);

  TimestampReset() {
    for (std::size_t i = 0; i < kMachines; ++i) cluster_.Start(i);
    world_.RunFor(Seconds(5));
  }

  static Cluster::Options Options() {
    Cluster::Options options;
    options.machines.resize(kMachines);
    return options;
  }
  static std::uint64_t After(placement::Timestamp from, std::int64_t ms) {
    return from.Compose() + (static_cast<std::uint64_t>(ms) << placement::Timestamp::kLogicalBits);
  }

  // Calls `start` with a callback, and runs the world until the callback has its result.
  template <class T, class Start>
  Result<T> Await(const Start& start) {
    const auto result = std::make_shared<std::optional<Result<T>>>();
    start([result](Result<T> outcome) { *result = std::move(outcome); });
    world_.RunUntil([&] { return result->has_value(); }, Seconds(30));
    return result->value_or(Status(Code::kDeadlineExceeded, "no result"));
  }
  placement::Timestamp Fresh() {
    return Await<placement::Timestamp>([this](auto done) {
             cluster_.AnyPlacement()->timestamp_relay().Get(std::move(done));
           })
        .value();
  }
  Result<bool> Reset(std::size_t node, std::uint64_t timestamp) {
    return Await<bool>([&](auto done) {
      placement::ResetTimestamp(cluster_.node(node)->placement(), timestamp, kMaxLead,
                                std::move(done));
    });
  }
  // Returns how far the node's cluster time is ahead of the simulated time.
  double ClockOffsetMs(std::size_t node) {
    return static_cast<double>(cluster_.node(node)->cluster_clock().WallMillis()) -
           static_cast<double>(ToMilliseconds(world_.Now()));
  }

  World world_{GetParam()};
  Cluster cluster_{world_, Options()};
};

TEST_P(TimestampReset, SurvivesPowerLossAndDoesNotMoveTheClusterTime) {
  const double offset_ms = ClockOffsetMs(0);
  std::uint64_t target = 0;
  for (std::size_t node = 0; node < kMachines; ++node) {
    target = After(Fresh(), kHourMs);
    ASSERT_TRUE(Reset(node, target).value());
    // In one round, no timestamp is granted between the reset and the power loss.
    if (node != GetParam() % kMachines) {
      EXPECT_GT(Fresh().Compose(), target);
    }
    for (std::size_t i = 0; i < kMachines; ++i) cluster_.CutPower(i);
    for (std::size_t i = 0; i < kMachines; ++i) cluster_.Start(i);
    world_.RunFor(Seconds(10));
    EXPECT_GT(Fresh().Compose(), target);
  }
  cluster_.CutPower(cluster_.AnyPlacement()->self().value() - 1);
  world_.RunFor(Seconds(10));
  EXPECT_GT(Fresh().Compose(), target);
  for (std::size_t i = 0; i < kMachines; ++i) {
    if (!cluster_.is_up(i)) continue;
    EXPECT_NEAR(ClockOffsetMs(i), offset_ms, 2000);
  }
  EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty());
}

// Locks expire by timestamps, so those must not stand still.
TEST_P(TimestampReset, TimestampsKeepAdvancingUntilTheClusterTimeCatchesUp) {
  ASSERT_TRUE(Reset(0, After(Fresh(), 10'000)).value());
  const std::uint64_t start_ms = Fresh().physical_ms;
  world_.RunFor(Seconds(20));
  EXPECT_NEAR(static_cast<double>(Fresh().physical_ms - start_ms), 19'000, 200);
  world_.RunFor(Seconds(200));
  EXPECT_NEAR(static_cast<double>(Fresh().physical_ms),
              static_cast<double>(cluster_.node(0)->cluster_clock().WallMillis()), 200);
}

TEST_P(TimestampReset, NeverLowersTheOracleAndLimitsTheSumOfResets) {
  const placement::Timestamp before = Fresh();
  const std::uint64_t target = After(before, 20 * kHourMs);
  ASSERT_TRUE(Reset(0, target).value());
  EXPECT_FALSE(Reset(1, before.Compose()).value());
  EXPECT_EQ(Reset(2, After(Fresh(), 5 * kHourMs)).status().code(), Code::kInvalidArgument);
  EXPECT_EQ(Reset(2, UINT64_MAX).status().code(), Code::kInvalidArgument);
  EXPECT_GT(Fresh().Compose(), target);
  EXPECT_LT(Fresh().Compose(), After(before, 21 * kHourMs));
}

INSTANTIATE_TEST_SUITE_P(Seeds, TimestampReset,
                         ::testing::Range(std::uint64_t{1}, std::uint64_t{4}));

}  // namespace
}  // namespace rutile::sim
