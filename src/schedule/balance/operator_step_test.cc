#include "schedule/balance/operator_step.h"

#include <gtest/gtest.h>

namespace rutile::schedule {
namespace {

using StepKind = store::MemberStep::Kind;

TEST(RegionOrder, ComesBackAsItWas) {
  const RegionOrder order{.region = RegionId(9),
                          .epoch = {.conf_version = 3, .version = 300},
                          .steps = {{StepKind::kPromote, {.id = PeerId(1007)}},
                                    {StepKind::kRemove, {.id = PeerId(11)}}},
                          .leader = PeerId(12)};
  const std::string whole = Encode(order);
  EXPECT_EQ(DecodeRegionOrder(whole), order);
  EXPECT_FALSE(DecodeRegionOrder(whole + "xx"));
  for (std::size_t size = 0; size < whole.size(); ++size) {
    EXPECT_FALSE(DecodeRegionOrder(whole.substr(0, size))) << size;
  }
}

TEST(RegionOrder, ThePlacementTermSelectsTheSecondFormat) {
  RegionOrder order{.region = RegionId(9), .epoch = {.conf_version = 3, .version = 4}};
  EXPECT_EQ(Encode(order), std::string("\x01\x09\x03\x04\x00\x00", 6));
  order.placement_term = Term(7);
  EXPECT_EQ(Encode(order), std::string("\x02\x07\x09\x03\x04\x00\x00", 7));
  EXPECT_EQ(DecodeRegionOrder(Encode(order)), order);
}

// Earlier versions read all other orders as before.
TEST(RegionOrder, ATargetToMergeIntoFollowsTheRest) {
  RegionOrder order{.region = RegionId(9), .epoch = {.conf_version = 3, .version = 4}};
  const std::string without = Encode(order);
  order.merge_into = RegionId(7);
  EXPECT_EQ(Encode(order), without + "\x07");
  EXPECT_EQ(DecodeRegionOrder(Encode(order)), order);
}

}  // namespace
}  // namespace rutile::schedule
