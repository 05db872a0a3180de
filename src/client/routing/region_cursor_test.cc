#include "client/routing/region_cursor.h"

#include <gtest/gtest.h>

#include "codec/memcomparable.h"

namespace rutile::client {
namespace {

TEST(RegionCursor, CoversItsRangeOnceAlthoughRegionsMerge) {
  RegionCursor cursor({"b", ""}, {});
  const Route first{.end_key = codec::EncodeMemcomparable("m")}, merged;
  EXPECT_EQ(cursor.Clip(first), (KeyRange{"b", "m"}));
  cursor.SkipRegion(first);
  EXPECT_EQ(cursor.RegionKey(), first.end_key);
  EXPECT_EQ(cursor.Clip(merged), (KeyRange{"m", ""}));
  cursor.SkipKey("n");
  EXPECT_EQ(cursor.next(), std::string("n\0", 2));
  cursor.SkipRegion(merged);
  EXPECT_EQ(cursor.next(), std::nullopt);
}

TEST(RegionCursor, AReverseWalkEndsAtItsLowerBound) {
  for (const std::string lower : {"", "b"}) {
    RegionCursor cursor({lower, "x"}, {.is_encoded = false, .is_reverse = true});
    cursor.SkipRegion({.start_key = "m"});
    EXPECT_EQ(cursor.RegionKey(), "m");
    cursor.SkipKey("c");
    EXPECT_EQ(cursor.next(), "c");
    cursor.SkipRegion({.end_key = "m"});
    EXPECT_TRUE(cursor.is_done());
  }
}

}  // namespace
}  // namespace rutile::client
