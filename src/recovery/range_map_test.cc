#include "recovery/range_map.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::recovery {
namespace {

TEST(RangeMap, AKeyKeepsItsFirstValue) {
  using ::testing::ElementsAre;
  using ::testing::Pair;
  RangeMap<int> map;
  EXPECT_THAT(map.Fill({"c", "e"}, 1), ElementsAre(KeyRange{"c", "e"}));
  EXPECT_THAT(map.Fill({"b", "g"}, 2), ElementsAre(KeyRange{"b", "c"}, KeyRange{"e", "g"}));
  EXPECT_THAT(map.Fill({"c", "g"}, 3), ::testing::IsEmpty());
  EXPECT_THAT(map.Within({"d", "f"}),
              ElementsAre(Pair(KeyRange{"d", "e"}, 1), Pair(KeyRange{"e", "f"}, 2)));
  EXPECT_THAT(map.Gaps({}), ElementsAre(KeyRange{"", "b"}, KeyRange{"g", ""}));
  map.Fill({}, 4);
  EXPECT_THAT(map.Gaps({}), ::testing::IsEmpty());
}

}  // namespace
}  // namespace rutile::recovery
