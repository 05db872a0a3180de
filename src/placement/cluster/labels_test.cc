#include "placement/cluster/labels.h"

#include <gmock/gmock.h>

#include "placement/command_limits.h"
#include "placement/state_fields.h"
#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

class StoreLabelsTest : public PlacementFixture {
 protected:
  void Configure(std::string_view labels) {
    group_.Apply(SetStoreLabels{.store = StoreId(2), .configured = ParseLabels(labels).value()});
  }
  std::string Effective() const {
    return FormatLabels(stores_.Stores(/*with_tombstones=*/false).at(1).labels);
  }
};

TEST_F(StoreLabelsTest, ParsingLowersKeysAndRejectsMalformedLabels) {
  EXPECT_EQ(FormatLabels(ParseLabels("Zone=A, $k/x=1.2").value()), "$k/x=1.2,zone=A");
  for (const char* text :
       {"a", "a=", "=b", "a=b=c", "a=b c", "-a=b", "a=b,A=c", "a=\xFC", "Engine=x"}) {
    EXPECT_EQ(ParseLabels(text).status().code(), Code::kInvalidArgument) << text;
  }
}

TEST_F(StoreLabelsTest, TheLaterChangeOfALabelWins) {
  Configure("zone=a,rack=1,disk=ssd");
  group_.Apply(SetStoreLabels{.store = StoreId(2), .changes = {{"zone", "b"}, {"rack", ""}}});
  Configure("zone=a,rack=1");
  EXPECT_EQ(Effective(), "zone=b");
  Configure("rack=2");
  EXPECT_EQ(Effective(), "rack=2,zone=b");
  Configure("zone=c");
  EXPECT_EQ(Effective(), "zone=c");
}

TEST_F(StoreLabelsTest, OnlyARecentHeartbeatOverridesTheRecord) {
  stores_.OnStoreHeartbeat({.store = StoreId(2), .labels = {{"zone", "a"}}}, clock_.Now());
  stores_.OnRegionReport(InfoOf(2), clock_.Now() - Seconds(10));
  EXPECT_EQ(Effective(), "zone=a");
  Configure("zone=b");
  EXPECT_EQ(Effective(), "zone=b");
  stores_.OnRegionReport(InfoOf(2), clock_.Now());
  EXPECT_EQ(Effective(), "zone=a");
}

TEST_F(StoreLabelsTest, ChangesCannotAccumulateBeyondTheLimit) {
  for (std::size_t i = 0; i <= kMaxLabels; ++i) {
    const SetStoreLabels set{.store = StoreId(2), .changes = {{std::to_string(i), "v"}}};
    EXPECT_EQ(CheckProposal(*group_.View(), EncodeCommand(set)).ok(), i < kMaxLabels);
    group_.Apply(set);
  }
}

TEST_F(StoreLabelsTest, HaveTheDocumentedEncodings) {
  const SetStoreLabels set{.store = StoreId(2),
                           .configured = Labels{{"k", "v"}},
                           .removes_all = true,
                           .changes = {{"x", "y"}}};
  EXPECT_EQ(EncodeCommand(set), "\x14\x02\x01\x01\x01k\x01v\x01\x01\x01x\x01y");
  EXPECT_EQ(ClusterVersionFor(EncodeCommand(set)), 7U);
  EXPECT_EQ(codec::EncodeFields(set.AppliedTo({})), "\x01\x01k\x01v\x01\x01x\x01y");
  EXPECT_THAT(Encode(StoreHeartbeat{.labels = {{"k", "v"}, {"zone", "z"}}}),
              ::testing::HasSubstr("\x25\x03\x01kv\x09\x01z"));
}

}  // namespace
}  // namespace rutile::placement
