#include "transfer/copy/segments.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

#include "transfer/copy/testing/memory_side.h"

namespace rutile::copy {
namespace {

// Divides `whole`, checks that the result covers it exactly, and returns the most keys in one part.
std::size_t LargestPart(MemorySide& side, const KeyRange& whole, std::size_t wanted,
                        Duration round_trip = {}) {
  const auto now = [&] { return Instant() + round_trip * static_cast<int>(side.probes); };
  const std::vector<KeyRange> ranges = DivideRanges(side, {whole}, wanted, now).value();
  EXPECT_LE(ranges.size(), 3 * wanted);
  std::string next = whole.lower;
  std::size_t largest = 0;
  for (const KeyRange& range : ranges) {
    EXPECT_EQ(range.lower, next);
    EXPECT_FALSE(range.empty());
    next = range.upper;
    const auto is_inside = [&](const auto& pair) { return range.Contains(pair.first); };
    largest =
        std::max(largest, static_cast<std::size_t>(std::ranges::count_if(side.pairs, is_inside)));
  }
  EXPECT_EQ(next, whole.upper);
  return largest;
}

TEST(DivideRanges, DividesKeysWithALongCommonPrefix) {
  MemorySide side;
  for (const char* key : {"", "a", "tenant/1/user:", "\xff\xff"}) side.Put(key, "v");
  for (int i = 10'000; i < 20'000; ++i) side.Put("tenant/1/user:" + std::to_string(i), "v");
  EXPECT_LE(LargestPart(side, {}, 64), 500u);
  EXPECT_LE(LargestPart(side, {"tenant/1/user:12", "tenant/1/user:135"}, 8), 500u);
}

TEST(DivideRanges, DividesBinaryKeysWithinItsBudget) {
  MemorySide side;
  for (int i = 0; i < 65'536; i += 3) {
    side.Put({static_cast<char>(i >> 8), static_cast<char>(i & 0xff)}, "v");
  }
  EXPECT_LE(LargestPart(side, {}, 512), 100u);
  EXPECT_LE(side.probes, 2048u);
}

TEST(DivideRanges, DividesTheKeysOfADistantClusterInTwoSeconds) {
  MemorySide side;
  for (int i = 10'000; i < 20'000; ++i) side.Put(std::string(100, 'k') + std::to_string(i), "v");
  EXPECT_LE(LargestPart(side, {}, 256, Milliseconds(40)), 1000u);
  EXPECT_LE(side.probes, 50u);
}

TEST(DivideRanges, KeepsARangeWithoutKeys) {
  MemorySide side;
  EXPECT_EQ(LargestPart(side, {"a", "b"}, 64), 0u);
}

}  // namespace
}  // namespace rutile::copy
