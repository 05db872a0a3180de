#include "schedule/region/merge_message.h"

#include <gtest/gtest.h>

namespace rutile::schedule {
namespace {

TEST(MergeMessage, ComesBackAsItWasOrNotAtAll) {
  const MergeMessage message{
      .kind = MergeMessage::Kind::kReady,
      .source = {.id = RegionId(7), .end_key = "m", .frozen = store::Freeze{.target = RegionId(2)}},
      .target = {.id = RegionId(2), .start_key = "m"}};
  const std::string whole = Encode(message);
  EXPECT_EQ(DecodeMergeMessage(whole), message);
  EXPECT_FALSE(DecodeMergeMessage(whole + "x"));
  for (std::size_t size = 0; size < whole.size(); ++size) {
    EXPECT_FALSE(DecodeMergeMessage(whole.substr(0, size))) << size;
  }
}

TEST(MergeMessage, IsOfAFrozenRegion) {
  EXPECT_FALSE(DecodeMergeMessage(Encode(MergeMessage{.source = {.id = RegionId(7)}})));
}

}  // namespace
}  // namespace rutile::schedule
