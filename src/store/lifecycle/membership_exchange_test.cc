#include "store/lifecycle/membership_exchange.h"

#include <gtest/gtest.h>

#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

using MembershipExchangeTest = testing::StoreComponents;

TEST_F(MembershipExchangeTest, AQueryGoesToEveryOtherStoreOnce) {
  membership_.QueryAll(RegionId(5), PeerId(51), {kOther, StoreId(9)});
  const auto queries = transport_.Sent<MembershipQuery>();
  ASSERT_EQ(queries.size(), 2U);
  EXPECT_EQ(queries[0].first, kOther);
  EXPECT_EQ(queries[1].first, StoreId(9));
}

TEST_F(MembershipExchangeTest, OnlyAStoreThatKnowsTheRegionReplies) {
  const Region region = MakeRegion(5, "a", "d");
  Start({region});
  membership_.Reply(kOther, RegionId(6), PeerId(62));
  membership_.Reply(kOther, region.id, PeerId(52));
  const auto replies = transport_.Sent<MembershipUpdate>();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].second.region, region);
}

}  // namespace
}  // namespace rutile::store
