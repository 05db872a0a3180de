// Tests the classes that divide a resource: FairQueue, RateSplit and GroupBucket.

#include <gtest/gtest.h>

#include <algorithm>
#include <array>

#include "admission/fair_queue.h"
#include "admission/group_bucket.h"
#include "admission/rate_split.h"

namespace rutile::admission {
namespace {

TEST(FairQueue, OneImportantItemPassesAHundredOthers) {
  FairQueue<int> queue;
  for (int i = 0; i < 100; ++i) queue.Push({.level = Level::kLow}, 1, i);
  EXPECT_EQ(queue.CountAhead({.level = Level::kLow}, 1), 100U);
  EXPECT_EQ(queue.CountAhead({.level = Level::kHigh}, 1), 0U);
  queue.Push({.level = Level::kHigh}, 1, -1);
  for (int i = -1; i < 100; ++i) EXPECT_EQ(queue.Pop(), i);
  EXPECT_TRUE(queue.empty());
}

TEST(FairQueue, OnlyALongerQueueMakesRoom) {
  FairQueue<int> queue;
  for (int i = 0; i < 3; ++i) queue.Push({.connection = 1}, 1, i);
  EXPECT_EQ(queue.EvictFor({.connection = 1}), std::nullopt);
  EXPECT_EQ(queue.EvictFor({.connection = 2}), 2);
  queue.Push({.connection = 2}, 1, 9);
  EXPECT_EQ(queue.EvictFor({.connection = 2}), std::nullopt);
}

TEST(RateSplit, AModestClientLeavesTheRestToTheOthers) {
  RateSplit split;
  const Instant later = Instant() + Seconds(1);
  EXPECT_DOUBLE_EQ(split.ShareOf(1, 900), 900);
  split.Report(1, 100, later);
  split.Report(2, RateSplit::kSaturated, later);
  split.Report(3, RateSplit::kSaturated, later + Seconds(1));
  EXPECT_DOUBLE_EQ(split.ShareOf(1, 900), 100);
  EXPECT_DOUBLE_EQ(split.ShareOf(2, 900), 400);
  EXPECT_GT(split.ShareOf(4, 900), 0);
  split.Expire(later);
  EXPECT_DOUBLE_EQ(split.ShareOf(3, 900), 900);
}

// A model of PD's client, which asks a second before its trickle ends.
struct TricklingClient {
  static constexpr double kPeriod = 5;

  void Step(GroupBucket& bucket, std::uint64_t id, int second) {
    if (second >= next_request) {
      const GroupBucket::Grant grant =
          bucket.Acquire({.rate = 1000, .capacity = 1000},
                         {.client = id,
                          .wanted = 1.1 * kPeriod * std::min(demand, rate),
                          .consumed = unreported,
                          .period = Seconds(5)},
                         Instant() + Seconds(second));
      rate = (grant.tokens + (has_trickle ? rate : 0)) / kPeriod;
      has_trickle = true;
      unreported = 0;
      next_request = second + 4;
    }
    unreported += std::min(demand, rate);
    used += std::min(demand, rate);
  }

  double demand = 0;
  int next_request = 0;
  double rate = 1000;
  bool has_trickle = false;
  double unreported = 0;
  double used = 0;
};

TEST(GroupBucket, ClientsTogetherGetTheRate) {
  for (const double other_demand : {0.0, 200.0, 1e6}) {
    GroupBucket bucket;
    std::array<TricklingClient, 2> clients = {{{.demand = 1e6}, {.demand = other_demand}}};
    for (int second = 0; second < 60; ++second) {
      for (std::size_t id = 0; id < clients.size(); ++id) clients[id].Step(bucket, id, second);
    }
    EXPECT_NEAR(clients[0].used + clients[1].used, 60'000, 6000) << other_demand;
    EXPECT_NEAR(clients[1].used, 60 * std::min(other_demand, 500.0), 3000) << other_demand;
  }
}

TEST(GroupBucket, AnIdleClientStillHasARate) {
  GroupBucket bucket;
  const GroupBucket::Settings settings{.rate = 1000, .capacity = 1000};
  bucket.Acquire(settings, {.client = 1, .wanted = 1e6, .period = Seconds(5)}, Instant());
  EXPECT_GT(bucket.Acquire(settings, {.client = 2, .period = Seconds(5)}, Instant()).tokens, 0);
}

}  // namespace
}  // namespace rutile::admission
