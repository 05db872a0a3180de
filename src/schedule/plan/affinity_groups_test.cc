#include "schedule/plan/affinity_groups.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace rutile::schedule {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

AffinityGroups GroupsOfRanges(const std::vector<KeyRange>& ranges) {
  AffinityGroups groups;
  for (const KeyRange& range : ranges) groups["g" + std::to_string(groups.size())].range = range;
  return groups;
}

// The first store has the leader.
placement::Route RouteOnStores(const std::vector<std::uint64_t>& stores) {
  placement::Route route;
  for (const std::uint64_t store : stores) {
    route.region.peers.push_back({.id = PeerId(store), .store = StoreId(store)});
  }
  route.leader = route.region.peers.front();
  return route;
}

TEST(AffinityGroups, HaveGoldenBytes) {
  const AffinityGroups groups = {{"g", {.range = {"a", "b"}, .created_at_seconds = 100}}};
  const std::string golden = "\1\1\1g\x64\1a\1b";
  EXPECT_EQ(EncodeAffinityGroups(groups).value(), golden);
  EXPECT_EQ(DecodeAffinityGroups(golden), groups);
  for (std::size_t size = 0; size < golden.size(); ++size) {
    EXPECT_EQ(DecodeAffinityGroups(golden.substr(0, size)), std::nullopt) << size;
  }
}

TEST(AffinityGroups, MustNotOverlapOrExceedTheLimit) {
  const auto error = [](const std::vector<KeyRange>& ranges) {
    return EncodeAffinityGroups(GroupsOfRanges(ranges)).status().ToString();
  };
  EXPECT_TRUE(EncodeAffinityGroups(GroupsOfRanges({{"b", ""}, {"a", "b"}})).ok());
  EXPECT_THAT(error({{"c", "d"}, {"x", "y"}, {"a", ""}}), HasSubstr("g2 and g0 overlap"));
  EXPECT_THAT(error({{"a", std::string(kMaxAffinityGroupsBytes, 'b')}}), HasSubstr("exceed"));
}

TEST(AffinityGroups, ShareASpanOnlyIfTheyShareARegion) {
  const std::vector<std::string> boundaries = {"", "c", "e", "g", "i", ""};
  std::vector<placement::Route> routes(boundaries.size() - 1);
  for (std::size_t i = 0; i < routes.size(); ++i) {
    routes[i].region.start_key = boundaries[i];
    routes[i].region.end_key = boundaries[i + 1];
  }
  using Span = ClusterView::Span;
  EXPECT_THAT(FindAffinitySpans(GroupsOfRanges({{"g", ""}, {"c", "g"}}), routes),
              ElementsAre(Span{1, 3}, Span{3, 5}));
  EXPECT_THAT(FindAffinitySpans(GroupsOfRanges({{"a", "d"}, {"d", "f"}, {"x", "y"}}), routes),
              ElementsAre(Span{0, 3}, Span{4, 5}));
  EXPECT_THAT(FindAffinitySpans(GroupsOfRanges({{"a", "d"}}), {}), ElementsAre());
}

TEST(AffinityGroups, ARegionIsColocatedIfItHasTheVotersAndTheLeaderOfTheAnchor) {
  std::vector<placement::Route> routes = {RouteOnStores({2, 3, 1}), RouteOnStores({2, 1, 3, 4}),
                                          RouteOnStores({1, 2, 3}), RouteOnStores({2, 3, 4})};
  routes[1].region.peers.back().role = store::PeerRole::kLearner;
  const AffinityProgress progress = MeasureAffinity(routes);
  EXPECT_EQ(progress.leader, StoreId(2));
  EXPECT_THAT(progress.voters, ElementsAre(StoreId(1), StoreId(2), StoreId(3)));
  EXPECT_EQ(progress.regions, 4U);
  EXPECT_EQ(progress.colocated_regions, 2U);
  routes.front().leader.reset();
  EXPECT_EQ(MeasureAffinity(routes).colocated_regions, 0U);
}

TEST(AffinityGroupsFormat, AnEmptyRangeIsRejectedEvenIfItsIdIsRepeated) {
  EXPECT_TRUE(DecodeAffinityGroups("\1\2\1g\1\1a\1b\1g\1\1a\1b").has_value());
  EXPECT_FALSE(DecodeAffinityGroups("\1\2\1g\1\1b\1a\1g\1\1a\1b").has_value());
}

}  // namespace
}  // namespace rutile::schedule
