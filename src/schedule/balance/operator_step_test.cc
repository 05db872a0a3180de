#include "schedule/balance/operator_step.h"

#include <gtest/gtest.h>

#include "schedule/balance/learner_check.h"

namespace rutile::schedule {
namespace {

using StepKind = store::MemberStep::Kind;

TEST(OperatorStep, RoundTrips) {
  const OperatorStep step{.region = RegionId(9),
                          .epoch = {.conf_version = 3, .version = 300},
                          .changes = {{StepKind::kPromote, {.id = PeerId(1007)}},
                                      {StepKind::kRemove, {.id = PeerId(11)}}},
                          .leader = PeerId(12)};
  const std::string encoded = Encode(step);
  EXPECT_EQ(DecodeOperatorStep(encoded), step);
  EXPECT_FALSE(DecodeOperatorStep(encoded + "xx"));
  for (std::size_t size = 0; size < encoded.size(); ++size) {
    EXPECT_FALSE(DecodeOperatorStep(encoded.substr(0, size))) << size;
  }
}

TEST(OperatorStep, ThePlacementTermSelectsTheSecondFormat) {
  OperatorStep step{.region = RegionId(9), .epoch = {.conf_version = 3, .version = 4}};
  EXPECT_EQ(Encode(step), std::string("\x01\x09\x03\x04\x00\x00", 6));
  step.placement_term = Term(7);
  EXPECT_EQ(Encode(step), std::string("\x02\x07\x09\x03\x04\x00\x00", 7));
  EXPECT_EQ(DecodeOperatorStep(Encode(step)), step);
}

TEST(OperatorStep, ALearnerCheckIsTheThirdFormatOfTheChannel) {
  const LearnerCheck check{.region = RegionId(9), .peer = PeerId(7), .reply_to = StoreId(2)};
  EXPECT_EQ(Encode(check), "\x03\x09\x07\x02");
  EXPECT_EQ(DecodeLearnerCheck(Encode(check)), check);
  EXPECT_FALSE(DecodeOperatorStep(Encode(check)));
  EXPECT_FALSE(DecodeLearnerCheck(Encode(OperatorStep())));
}

// Earlier releases can therefore still decode all steps without a merge.
TEST(OperatorStep, MergeTargetIsAnOptionalSuffix) {
  OperatorStep step{.region = RegionId(9), .epoch = {.conf_version = 3, .version = 4}};
  const std::string without = Encode(step);
  step.merge_into = RegionId(7);
  EXPECT_EQ(Encode(step), without + "\x07");
  EXPECT_EQ(DecodeOperatorStep(Encode(step)), step);
}

}  // namespace
}  // namespace rutile::schedule
