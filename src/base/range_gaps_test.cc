#include "base/range_gaps.h"

#include <gtest/gtest.h>

#include <vector>

namespace rutile {
namespace {

using KeyRanges = std::vector<KeyRange>;

KeyRanges GapsIn(const KeyRange& whole, const KeyRanges& covered) {
  GapFinder finder(whole);
  for (const KeyRange& range : covered) finder.Add(range.lower, range.upper);
  return finder.Gaps();
}

TEST(GapFinder, AdjacentOrOverlappingRangesLeaveNoGap) {
  EXPECT_EQ(GapsIn({}, {{"", "c"}, {"c", "f"}, {"d", ""}}), KeyRanges());
  EXPECT_EQ(GapsIn({"b", "f"}, {{"a", "c"}, {"c", "f"}, {"x", "y"}}), KeyRanges());
  EXPECT_EQ(GapsIn({"b", "b"}, {}), KeyRanges());
}

TEST(GapFinder, FindsGapsAtTheStartInTheMiddleAndAtTheEnd) {
  EXPECT_EQ(GapsIn({}, {{"b", "c"}, {"e", "f"}}), (KeyRanges{{"", "b"}, {"c", "e"}, {"f", ""}}));
  EXPECT_EQ(GapsIn({}, {}), KeyRanges(1));
}

TEST(GapFinder, GapsLieWithinTheWholeRange) {
  EXPECT_EQ(GapsIn({"c", "f"}, {{"a", "b"}, {"x", ""}}), (KeyRanges{{"c", "f"}}));
}

}  // namespace
}  // namespace rutile
