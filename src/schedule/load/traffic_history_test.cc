#include "schedule/load/traffic_history.h"

#include <gtest/gtest.h>

#include <utility>

namespace rutile::schedule {
namespace {

class TrafficHistoryTest : public ::testing::Test {
 protected:
  static constexpr RegionId kRegion{2};
  static constexpr RegionId kRemoved{3};

  void Add(TrafficHistory::TrafficByRegion traffic) {
    now_ms_ += 10'000;
    history_.AddInterval(
        std::move(traffic), now_ms_, [](RegionId id) -> std::optional<store::LeaseState> {
          if (id == kRemoved) return std::nullopt;
          return store::LeaseState{.region =
                                       std::make_shared<store::Region>(store::Region{.id = id})};
        });
  }

  TrafficHistory history_{Seconds(10)};
  std::uint64_t now_ms_ = 0;
};

TEST_F(TrafficHistoryTest, TrafficIsForgottenAfterAMinute) {
  Add({{kRegion, {.read = {.bytes = 1}}}});
  Add({{kRegion, {.read = {.bytes = 20}, .written = {.bytes = 300}}}});
  for (int i = 0; i < 4; ++i) Add({});
  EXPECT_EQ(history_.LastMinute(kRegion), (store::Traffic{{.bytes = 21}, {.bytes = 300}}));
  Add({});
  EXPECT_EQ(history_.LastMinute(kRegion).read.bytes, 20U);
  Add({});
  EXPECT_EQ(history_.LastMinute(kRegion), store::Traffic());
}

TEST_F(TrafficHistoryTest, APeerIsHotWhileItReachesAThreshold) {
  const store::Flow flow{.bytes = 20'000, .keys = 10, .requests = 10};
  for (int i = 0; i < 7; ++i) Add({{kRegion, {flow, flow}}, {kRemoved, {flow, flow}}});
  const std::vector<HotPeer> hot = history_.HotPeers();
  ASSERT_EQ(hot.size(), 1U);
  EXPECT_TRUE(hot[0].is_write);
  EXPECT_EQ(hot[0].degree, 7U);
  EXPECT_EQ(hot[0].per_second, (store::Flow{.bytes = 2000, .keys = 1, .requests = 1}));

  Add({});
  EXPECT_TRUE(history_.HotPeers().empty());
  const std::vector<HotPeer> recorded = history_.HotPeersBetween(0, now_ms_);
  ASSERT_EQ(recorded.size(), 2U);
  EXPECT_EQ(recorded[0].time_ms, 10'000U);
  EXPECT_EQ(recorded[1].time_ms, 70'000U);
  EXPECT_EQ(history_.HotPeersBetween(10'001, 70'000).size(), 1U);
}

TEST_F(TrafficHistoryTest, OnlyTheHottestPeersAndTheLatestHistoryAreKept) {
  std::uint64_t id = 10;
  for (std::size_t i = 0; i <= TrafficHistory::kMaxHistory / TrafficHistory::kMaxHotPeers; ++i) {
    TrafficHistory::TrafficByRegion traffic;
    while (traffic.size() <= TrafficHistory::kMaxHotPeers) {
      ++id;
      traffic[RegionId(id)].written.bytes = id << 20;
    }
    Add(std::move(traffic));
  }
  ASSERT_EQ(history_.HotPeers().size(), TrafficHistory::kMaxHotPeers);
  EXPECT_EQ(history_.HotPeers()[0].region->id, RegionId(id));
  const std::vector<HotPeer> recorded = history_.HotPeersBetween(0, now_ms_);
  ASSERT_EQ(recorded.size(), TrafficHistory::kMaxHistory);
  EXPECT_EQ(recorded[0].time_ms, 20'000U);
}

}  // namespace
}  // namespace rutile::schedule
