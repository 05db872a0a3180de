#include "api/br/backup/range_planner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>

#include "codec/memcomparable.h"

namespace rutile::br {
namespace {

using ::testing::ElementsAre;

class RangePlannerTest : public ::testing::Test {
 protected:
  void AddRegion(const std::string& start, const std::string& end, bool is_leader = true) {
    const store::Region region{.id = RegionId(2 + replicas_.size()),
                               .start_key = start,
                               .end_key = end,
                               .epoch = {.conf_version = 1, .version = 1},
                               .peers = {{.id = PeerId(1), .store = StoreId(1)}}};
    replicas_.push_back(
        {.region = std::make_shared<store::Region>(region), .is_leader = is_leader});
  }

  RangePlanner Planner(std::vector<KeyRange> ranges) {
    return RangePlanner(std::move(ranges), options_, [this](std::string_view key) {
      ++seeks_;
      const auto found = std::ranges::partition_point(replicas_, [key](const auto& replica) {
        return !replica.region->end_key.empty() && replica.region->end_key <= key;
      });
      return found == replicas_.end() ? std::nullopt : std::optional(*found);
    });
  }

  static std::vector<std::string> Rest(RangePlanner planner) {
    std::vector<std::string> shown;
    while (const auto next = planner.Next()) {
      shown.push_back(next->keys.lower + "-" + next->keys.upper);
    }
    return shown;
  }

  RangePlanner::Options options_ = {.has_encoded_keys = false};
  std::vector<store::LeaseState> replicas_;
  std::size_t seeks_ = 0;
};

TEST_F(RangePlannerTest, SkipsOtherStoresRegionsAndFollowersUnlessTheyAreAllowed) {
  AddRegion("", "c");
  AddRegion("c", "f", /*is_leader=*/false);
  AddRegion("k", "");
  EXPECT_THAT(Rest(Planner({{}})), ElementsAre("-c", "k-"));
  EXPECT_THAT(Rest(Planner({{"b", "d"}, {"g", "h"}, {"j", "m"}})), ElementsAre("b-c", "k-m"));
  options_.allows_followers = true;
  EXPECT_THAT(Rest(Planner({{}})), ElementsAre("-c", "c-f", "k-"));
}

TEST_F(RangePlannerTest, CoversUnsortedAndOverlappingRangesOnceAndNeverJoinsThem) {
  AddRegion("", "");
  EXPECT_THAT(
      Rest(Planner({{"x", ""}, {"c", "f"}, {"a", "c"}, {"d", "g"}, {"q", "p"}, {"y", "z"}})),
      ElementsAre("a-c", "c-f", "f-g", "x-"));
}

TEST_F(RangePlannerTest, BoundariesNeedNotBeEncodedKeys) {
  options_.has_encoded_keys = true;
  const std::string zero(1, '\0');
  AddRegion("", zero);  // It has no transactional key, and neither has the one from "b".
  AddRegion(zero, "b");
  AddRegion("b", "b" + zero);
  AddRegion("b" + zero, codec::EncodeMemcomparable("m"));
  AddRegion(codec::EncodeMemcomparable("m"), "");
  EXPECT_THAT(Rest(Planner({{}})), ElementsAre("-b", "b-m", "m-"));
}

TEST_F(RangePlannerTest, ContinuesInsideARegionThatHasMerged) {
  AddRegion("", "c");
  AddRegion("c", "");
  RangePlanner planner = Planner({{}});
  ASSERT_TRUE(planner.Next());
  replicas_.clear();
  AddRegion("", "");
  EXPECT_THAT(Rest(std::move(planner)), ElementsAre("c-"));
}

TEST_F(RangePlannerTest, TheWorkIsLinearEvenIfAllRangesOverlap) {
  std::vector<KeyRange> ranges;
  for (int i = 1000; i < 2000; ++i) {
    AddRegion(std::to_string(i), std::to_string(i + 1), /*is_leader=*/i % 2 == 0);
    ranges.push_back({.lower = std::to_string(i), .upper = "3"});
  }
  EXPECT_EQ(Rest(Planner(ranges)).size(), 500U);
  EXPECT_LE(seeks_, 2000U);
}

}  // namespace
}  // namespace rutile::br
