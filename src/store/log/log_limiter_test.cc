// Tests the limits on the Raft logs of whole stores.

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <variant>

#include "base/random.h"
#include "codec/integers.h"
#include "store/log/log_release.h"
#include "store/testing/simulated_stores.h"

namespace rutile::store {
namespace {

class LogLimits : public testing::SimulatedStores {
 protected:
  static constexpr std::uint64_t kSegmentBytes = 64 << 10;

  LogLimits() {
    options_.hibernate_regions = false;
    log_options_ = {.segment_bytes = kSegmentBytes, .max_segments = 8};
  }

  // Overwrites one key in each of the first `regions`, in turn, with incompressible values.
  void Overwrite(std::uint64_t regions, std::uint64_t writes, std::size_t bytes = 2000) {
    for (std::uint64_t i = 0; i < writes; ++i) {
      std::string value;
      while (value.size() < bytes) codec::PutFixed64(&value, random_.Next());
      std::optional<WriteOutcome> outcome;
      Put(LeaderOf(i % regions).value_or(0), i % regions, "key", value,
          [&](WriteOutcome found) { outcome = std::move(found); });
      ASSERT_TRUE(world_.RunUntil([&] { return outcome.has_value(); }, Seconds(5)));
      ASSERT_TRUE(outcome && std::holds_alternative<CommandResult>(*outcome));
      world_.RunFor(Milliseconds(5));
      peak_bytes_ = std::max(peak_bytes_, store(0).logs().segment_bytes());
    }
  }
  void BeginWithoutLastStore(std::uint64_t regions) {
    Begin(regions);
    AwaitLeaderOf(0);
    Kill(2);
    world_.RunFor(Seconds(10));
  }
  // Returns the number of entries in the log of the first region.
  std::uint64_t LogLength(std::size_t i) {
    const ReplicaStatus status = Replicas(i).front();
    return status.last.DistanceFrom(status.base);
  }
  void ExpectLastStoreCatchesUp() {
    Start(2);
    world_.RunFor(Seconds(10));
    const std::vector<ReplicaStatus> intact = Replicas(0);
    const std::vector<ReplicaStatus> returned = Replicas(2);
    ASSERT_EQ(returned.size(), intact.size());
    for (std::size_t i = 0; i < intact.size(); ++i) {
      EXPECT_EQ(returned[i].applied, intact[i].applied);
    }
  }

  SeededRandom random_{1};
  std::uint64_t peak_bytes_ = 0;
};

TEST_F(LogLimits, TheSegmentsStayBoundedWhileAPeerIsDown) {
  BeginWithoutLastStore(20);
  Overwrite(20, 1500);
  EXPECT_LE(peak_bytes_, 10 * kSegmentBytes);
  ExpectLastStoreCatchesUp();
}

TEST_F(LogLimits, OneRegionKeepsOnlyItsShare) {
  log_options_.max_region_bytes = 50'000;
  BeginWithoutLastStore(1);
  Overwrite(1, 150);
  world_.RunFor(Seconds(2));
  EXPECT_LE(LogLength(0), 25U);
  EXPECT_LE(LogLength(1), 25U);
  ExpectLastStoreCatchesUp();
}

TEST_F(LogLimits, TheIndexStaysWithinItsMemory) {
  log_options_.max_index_bytes = 20'000;
  BeginWithoutLastStore(1);
  Overwrite(1, 600, 8);
  world_.RunFor(Seconds(2));
  EXPECT_LE(store(0).logs().index_bytes(), 20'000U);
}

TEST_F(LogLimits, BelowTheLimitsAllIsKeptForAPeerThatIsDown) {
  BeginWithoutLastStore(1);
  Overwrite(1, 100);
  for (const std::size_t i : {0U, 1U}) ASSERT_TRUE(processes_[i].engine->Flush().ok());
  world_.RunFor(Seconds(5));
  EXPECT_GE(LogLength(0), 100U);
  EXPECT_GE(LogLength(1), 100U);
}

TEST_F(LogLimits, FollowersDropWhatEveryPeerHas) {
  Begin(1);
  AwaitLeaderOf(0);
  Overwrite(1, 100);
  world_.RunFor(Seconds(1));
  for (const Process& process : processes_) ASSERT_TRUE(process.engine->Flush().ok());
  world_.RunFor(Seconds(5));
  for (std::size_t i = 0; i < kStores; ++i) EXPECT_LE(LogLength(i), 1U) << i;
}

TEST(LogReleaseFormat, HasGoldenBytes) {
  Datagram datagram = LogRelease{.region = RegionId(2), .index = Index(3)}.ToDatagram();
  EXPECT_EQ(datagram.channel, 14);
  EXPECT_EQ(datagram.payload, "\2\3");
  EXPECT_EQ(LogRelease::From(datagram).value_or(LogRelease()).index, Index(3));
  datagram.payload += '\4';
  EXPECT_FALSE(LogRelease::From(datagram));
}

}  // namespace
}  // namespace rutile::store
