#include "recovery/report.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/api_version.h"
#include "codec/memcomparable.h"

namespace rutile::recovery {
namespace {

using ::testing::ElementsAre;

std::string RestoreWith(const std::string& flags) {
  return "rutile backup restore LOCATION " + flags;
}

TEST(RestoreCommands, AdjacentRangesNeedOneCommandForEachKindOfKey) {
  EXPECT_THAT(RestoreCommands({{.keys = {"", "c"}}, {.keys = {"c", "m"}}, {.keys = {"x", ""}}}, {}),
              ElementsAre(RestoreWith("--keys raw --format hex --end 6d"),
                          RestoreWith("--keys txn --format hex --end 6d"),
                          RestoreWith("--keys raw --format hex --start 78"),
                          RestoreWith("--keys txn --format hex --start 78")));
}

TEST(RestoreCommands, TransactionalBoundariesAreDecoded) {
  EXPECT_THAT(RestoreCommands({{.keys = {codec::EncodeMemcomparable("a"), ""}}}, {}),
              ElementsAre(RestoreWith("--keys raw --format hex --start 6100000000000000f8"),
                          RestoreWith("--keys txn --format hex --start 61")));
}

TEST(RestoreCommands, ARangeBelowAllTransactionalKeysIsNotMistakenForAllKeys) {
  EXPECT_THAT(RestoreCommands({{.keys = {"", std::string(1, '\0')}}}, {}),
              ElementsAre(RestoreWith("--keys raw --format hex --end 00")));
}

TEST(RestoreCommands, EachKeyspaceInTheRangeGetsItsOwnCommands) {
  const KeyRange keys{
      codec::EncodeMemcomparable(codec::KeyspacePrefix(codec::KeyMode::kRaw, 1) + "m"),
      codec::EncodeMemcomparable(codec::KeyspacePrefix(codec::KeyMode::kTransactional, 0) + "c")};
  EXPECT_THAT(RestoreCommands({{.keys = keys}}, {{0, "DEFAULT"}, {1, "one"}, {2, "two"}}),
              ElementsAre(RestoreWith("--keyspace DEFAULT --keys txn --format hex --end 63"),
                          RestoreWith("--keyspace one --keys raw --format hex --start 6d"),
                          RestoreWith("--keyspace two --keys raw")));
}

TEST(DescribeRegion, EscapesKeysAndNamesUnknownRegions) {
  EXPECT_EQ(DescribeRegion(RegionId(7), {"", "a\n"}), "region 7 (first ... a\\x0a)");
  EXPECT_EQ(DescribeRegion(RegionId(), {"a", ""}), "keys (a ... last)");
}

}  // namespace
}  // namespace rutile::recovery
