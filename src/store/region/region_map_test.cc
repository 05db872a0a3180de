#include "store/region/region_map.h"

#include <gtest/gtest.h>

#include "base/random.h"
#include "codec/keys.h"

namespace rutile::store {
namespace {

Region MakeRegion(std::uint64_t id, std::string start, std::string end) {
  return {.id = RegionId(id), .start_key = std::move(start), .end_key = std::move(end)};
}

TEST(RegionMapTest, NoKeyHasTwoOwners) {
  RegionMap map;
  EXPECT_TRUE(map.Claim(MakeRegion(2, "", "")));
  EXPECT_FALSE(map.Claim(MakeRegion(3, "a", "b")));
  EXPECT_TRUE(map.Claim(MakeRegion(2, "m", "")));
  EXPECT_TRUE(map.Claim(MakeRegion(3, "a", "m")));
  EXPECT_FALSE(map.Claim(MakeRegion(4, "", "b")));
  EXPECT_FALSE(map.Claim(MakeRegion(4, "l", "n")));
  EXPECT_FALSE(map.Claim(MakeRegion(4, "x", "")));
  EXPECT_TRUE(map.Claim(MakeRegion(4, "", "a")));
  EXPECT_FALSE(map.Claim(MakeRegion(4, "", "b"))) << "a failed claim keeps the current range";
  EXPECT_FALSE(map.IsFree(MakeRegion(5, "", "a")));
  map.Release(RegionId(3));
  EXPECT_TRUE(map.Claim(MakeRegion(2, "b", "")));
}

TEST(RegionMapTest, SeekFindsTheRegionOfAKeyOrTheNextOne) {
  RegionMap map;
  ASSERT_TRUE(map.Claim(MakeRegion(2, "b", "d")));
  ASSERT_TRUE(map.Claim(MakeRegion(3, "f", "h")));
  EXPECT_EQ(map.Seek("a"), RegionId(2));
  EXPECT_EQ(map.Seek("c"), RegionId(2));
  EXPECT_EQ(map.Seek("d"), RegionId(3));
  EXPECT_EQ(map.Seek("h"), RegionId());
}

TEST(RegionMapTest, WideningKeepsTheCurrentRange) {
  RegionMap map;
  ASSERT_TRUE(map.Claim(MakeRegion(2, "c", "m")));
  EXPECT_TRUE(map.Widen(MakeRegion(2, "g", "p")));
  EXPECT_FALSE(map.Claim(MakeRegion(3, "c", "d")));
  EXPECT_FALSE(map.Claim(MakeRegion(3, "n", "o")));
  ASSERT_TRUE(map.Claim(MakeRegion(3, "a", "c")));
  EXPECT_FALSE(map.Widen(MakeRegion(2, "b", "c")));
  EXPECT_TRUE(map.Widen(MakeRegion(2, "x", ""))) << "the keys in between are claimed too";
  EXPECT_FALSE(map.Claim(MakeRegion(4, "z", "")));
}

TEST(RegionMapTest, SystemGroupsOwnNoUserKeys) {
  RegionMap map;
  EXPECT_TRUE(map.Claim(MakeRegion(1, "", "")));
  EXPECT_TRUE(map.Claim(MakeRegion(2, "", "")));
  EXPECT_TRUE(map.IsFree(MakeRegion(1, "", "")));
}

TEST(RegionMapTest, FindsTheLeftNeighbor) {
  RegionMap map;
  ASSERT_TRUE(map.Claim(MakeRegion(2, "m", "")));
  ASSERT_TRUE(map.Claim(MakeRegion(3, "c", "m")));
  ASSERT_TRUE(map.Claim(MakeRegion(4, "a", "b")));
  EXPECT_EQ(map.Before(RegionId(2)), RegionId(3));
  EXPECT_EQ(map.Before(RegionId(3)), RegionId()) << "there is a gap";
  EXPECT_EQ(map.Before(RegionId(4)), RegionId());
  EXPECT_EQ(map.Before(RegionId(9)), RegionId());
}

TEST(RegionMapTest, FindsOverlappingRegionsAndGaps) {
  RegionMap map;
  ASSERT_TRUE(map.Claim(MakeRegion(2, "m", "")));
  ASSERT_TRUE(map.Claim(MakeRegion(3, "c", "m")));
  ASSERT_TRUE(map.Claim(MakeRegion(4, "a", "b")));
  using Ids = std::vector<RegionId>;
  EXPECT_EQ(map.Overlapping("b", "c"), Ids());
  EXPECT_EQ(map.Overlapping("b", "ca"), Ids{RegionId(3)});
  EXPECT_EQ(map.Overlapping("ab", ""), (Ids{RegionId(4), RegionId(3), RegionId(2)}));
  EXPECT_EQ(map.Overlapping("l", "la"), Ids{RegionId(3)});
  const std::vector<Region> gaps = map.Gaps("ab", "d");
  ASSERT_EQ(gaps.size(), 1u);
  EXPECT_EQ(gaps[0].start_key + "-" + gaps[0].end_key, "b-c");
  EXPECT_TRUE(map.Gaps("c", "l").empty());
}

// The reference model is an array with the owner of each of a few keys.
TEST(RegionMapTest, MatchesAReferenceModel) {
  SeededRandom random(7);
  constexpr std::size_t kKeys = 8;
  const auto key = [](std::size_t i) { return i == 0 ? "" : std::string(1, char('a' + i)); };
  RegionMap map;
  std::vector<std::uint64_t> owners(kKeys, 0);
  for (int step = 0; step < 5000; ++step) {
    const std::uint64_t id = 2 + random.Below(5);
    if (random.OneIn(4)) {
      map.Release(RegionId(id));
      for (std::uint64_t& owner : owners) owner = owner == id ? 0 : owner;
      continue;
    }
    const std::size_t begin = random.Below(kKeys), end = begin + 1 + random.Below(kKeys - begin);
    bool is_free = true;
    for (std::size_t i = begin; i < end; ++i)
      is_free = is_free && (owners[i] == 0 || owners[i] == id);
    ASSERT_EQ(map.Claim(MakeRegion(id, key(begin), end == kKeys ? "" : key(end))), is_free) << step;
    if (!is_free) continue;
    for (std::size_t i = 0; i < kKeys; ++i) {
      if (i >= begin && i < end) {
        owners[i] = id;
      } else if (owners[i] == id) {
        owners[i] = 0;
      }
    }
  }
}

TEST(RegionMapTest, UpdatesTheRegionBoundaries) {
  const auto boundaries = std::make_shared<RegionBoundaries>();
  const auto between = [&](std::string_view first, std::string_view last) {
    std::string all;
    for (const std::string& key : boundaries->Between(
             codec::DataKey(first), last.empty() ? codec::DataEndKey("") : codec::DataKey(last))) {
      all += key == codec::DataEndKey("") ? "end" : codec::UserKey(key);
      all += ' ';
    }
    return all;
  };
  RegionMap map(boundaries);
  EXPECT_EQ(between("a", ""), "");
  ASSERT_TRUE(map.Claim(MakeRegion(2, "c", "f")));
  ASSERT_TRUE(map.Claim(MakeRegion(3, "f", "k")));
  ASSERT_TRUE(map.Claim(MakeRegion(4, "m", "")));
  EXPECT_EQ(between("a", ""), "c f k m end ");
  EXPECT_EQ(between("d", "l"), "f k ");
  EXPECT_EQ(between("c", "f"), "f ") << "an SST may begin at a boundary";
  EXPECT_EQ(between("g", "h"), "");
  ASSERT_TRUE(map.Claim(MakeRegion(3, "g", "k")));
  map.Release(RegionId(4));
  EXPECT_EQ(between("a", ""), "c f g k ");
}

}  // namespace
}  // namespace rutile::store
