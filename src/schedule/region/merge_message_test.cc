#include "schedule/region/merge_message.h"

#include <gtest/gtest.h>

namespace rutile::schedule {
namespace {

TEST(MergeMessage, RoundTripsAndRejectsWrongLengths) {
  const MergeMessage message{
      .kind = MergeMessage::Kind::kReady,
      .source = {.id = RegionId(7),
                 .end_key = "m",
                 .pending_merge = store::PendingMerge{.target = RegionId(2)}},
      .target = {.id = RegionId(2), .start_key = "m"}};
  const std::string encoded = Encode(message);
  EXPECT_EQ(DecodeMergeMessage(encoded), message);
  EXPECT_FALSE(DecodeMergeMessage(encoded + "x"));
  for (std::size_t size = 0; size < encoded.size(); ++size) {
    EXPECT_FALSE(DecodeMergeMessage(encoded.substr(0, size))) << size;
  }
}

TEST(MergeMessage, RequiresAPendingMerge) {
  EXPECT_FALSE(DecodeMergeMessage(Encode(MergeMessage{.source = {.id = RegionId(7)}})));
}

}  // namespace
}  // namespace rutile::schedule
