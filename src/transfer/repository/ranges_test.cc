#include "transfer/repository/ranges.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "transfer/repository/repository.h"

namespace rutile::backup {
namespace {

using ::testing::ElementsAre;

Spans SpansOf(const std::vector<KeyRange>& ranges, bool is_raw = false) {
  Spans spans;
  for (const KeyRange& keys : ranges) {
    BackupSpan& span = *spans.Add();
    *span.mutable_range() = RangeOf(is_raw, keys);
    span.set_pairs(1);
  }
  return spans;
}

std::string FormatRanges(const std::vector<BackupRange>& ranges) {
  std::string text;
  for (const BackupRange& range : ranges) text += "[" + range.lower() + "," + range.upper() + ")";
  return text;
}

TEST(BackupRanges, GapsAreTheSubrangesThatNoSpanOfTheSameKindCovers) {
  Spans spans = SpansOf({{"f", "h"}, {"b", "d"}, {"d", "e"}, {"x", ""}});
  spans.MergeFrom(SpansOf({{"", "z"}}, /*is_raw=*/true));
  Sort(&spans);
  EXPECT_EQ("[,b)[e,f)[h,x)", FormatRanges(Gaps(RangeOf(false, {}), spans)));
  EXPECT_EQ("[e,f)", FormatRanges(Gaps(RangeOf(false, {"c", "g"}), spans)));
  EXPECT_EQ("[i,k)", FormatRanges(Gaps(RangeOf(false, {"i", "k"}), spans)));
  EXPECT_EQ("", FormatRanges(Gaps(RangeOf(false, {"b", "e"}), spans)));
  EXPECT_EQ("[z,)", FormatRanges(Gaps(RangeOf(true, {}), spans)));
}

TEST(BackupRanges, AnOverlayHasNoOverlaps) {
  std::vector<BackupRange> ranges;
  for (const BackupSpan& span :
       Overlay(SpansOf({{"c", "e"}}), SpansOf({{"a", "c"}, {"c", "d"}, {"d", "f"}, {"f", ""}}))) {
    ranges.push_back(span.range());
  }
  EXPECT_EQ("[a,c)[c,e)[f,)", FormatRanges(ranges));
}

TEST(BackupSegments, AChainEndsAtTheFirstGap) {
  std::vector<std::uint64_t> ends;
  for (const Segment& one : ContiguousSegmentsFrom(15, {{1, 10}, {10, 20}, {20, 30}, {35, 40}})) {
    ends.push_back(one.until);
  }
  EXPECT_THAT(ends, ElementsAre(20, 30));
}

}  // namespace
}  // namespace rutile::backup
