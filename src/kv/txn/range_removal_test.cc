#include "kv/txn/range_removal.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>

namespace rutile::kv {
namespace {

using ::testing::HasSubstr;

store::LeaseState ReplicaOf(RegionId region, const KeyRange& range, bool is_leader) {
  return {.region = std::make_shared<store::Region>(
              store::Region{.id = region, .start_key = range.lower, .end_key = range.upper}),
          .is_leader = is_leader,
          .leader = PeerId(1)};
}

TEST(RangeRemoval, OnlyARegionWithoutAnEndContainsAnUnboundedRange) {
  const store::Region bounded{.start_key = "b", .end_key = "d"};
  EXPECT_FALSE(RangeOutside(bounded, {"b", "d"}));
  EXPECT_TRUE(RangeOutside(bounded, {"a", "c"}));
  EXPECT_TRUE(RangeOutside(bounded, {"c", ""}));
  EXPECT_FALSE(RangeOutside(store::Region{.start_key = "b"}, {"c", ""}));
}

TEST(RangeRemoval, ARangeIsClippedToTheDataRegionsThatTheStoreLeads) {
  const auto parts = SplitByLedRegions(
      {ReplicaOf(store::kPlacementRegion, {}, true), ReplicaOf(RegionId(2), {"", "c"}, true),
       ReplicaOf(RegionId(3), {"c", "e"}, false), ReplicaOf(RegionId(4), {"e", "g"}, true),
       ReplicaOf(RegionId(5), {"g", ""}, true)},
      {"b", "g"});
  ASSERT_TRUE(parts.ok());
  ASSERT_EQ(parts.value().size(), 2u);
  EXPECT_EQ(parts.value()[0].header.region, RegionId(2));
  EXPECT_EQ(parts.value()[0].range, (KeyRange{"b", "c"}));
  EXPECT_EQ(parts.value()[1].header.region, RegionId(4));
  EXPECT_EQ(parts.value()[1].range, (KeyRange{"e", "g"}));
}

TEST(RangeRemoval, ALeaderlessRegionFailsOnlyTheRangesThatOverlapIt) {
  store::LeaseState leaderless = ReplicaOf(RegionId(2), {"c", "e"}, false);
  leaderless.leader = {};
  EXPECT_EQ(SplitByLedRegions({leaderless}, {"a", "d"}).status().code(), Code::kUnavailable);
  EXPECT_TRUE(SplitByLedRegions({leaderless}, {"a", "c"}).ok());
}

TEST(RangeRemoval, TheReplyWaitsForAllRegionsAndReportsAnEarlierError) {
  std::optional<TxnReply<RangeRemoved>> reply;
  RangeRemoval removal(2, [&](TxnReply<RangeRemoved> got) { reply = std::move(got); });
  removal.End(RegionId(7), store::RegionError(store::StaleCommand{}));
  EXPECT_FALSE(reply);
  removal.End(RegionId(8), RangeRemoved{});
  ASSERT_TRUE(reply);
  EXPECT_THAT(std::get<Status>(*reply).ToString(), HasSubstr("region 7"));
}

}  // namespace

}  // namespace rutile::kv
