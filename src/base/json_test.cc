#include "base/json.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <string>

namespace rutile {
namespace {

std::string NestedArrays(std::size_t depth) {
  return std::string(depth, '[') + std::string(depth, ']');
}

TEST(Json, NestingIsLimited) {
  EXPECT_TRUE(ParseJson<nlohmann::json>(NestedArrays(kMaxJsonDepth)).is_array());
  EXPECT_TRUE(ParseJson<nlohmann::json>(NestedArrays(kMaxJsonDepth + 1)).is_discarded());
}

TEST(Json, BracketsInStringsDoNotCount) {
  EXPECT_FALSE(IsJsonTooDeep(R"(["\")" + NestedArrays(100) + R"("])"));
  EXPECT_TRUE(IsJsonTooDeep(R"(["\\",)" + NestedArrays(100) + "]"));
}

TEST(Json, InvalidTextIsDiscarded) {
  for (const char* text : {"", "{", "]]", "1e999", "\"\xFC\""}) {
    EXPECT_TRUE(ParseJson<nlohmann::json>(text).is_discarded()) << text;
  }
}

TEST(Json, BytesThatAreNotUtf8AreReplacedInKeysAndValues) {
  EXPECT_EQ(DumpJson(nlohmann::json{{"\xFF", "z\xFCrich"}}),
            "{\"\xEF\xBF\xBD\":\"z\xEF\xBF\xBDrich\"}");
}

}  // namespace
}  // namespace rutile
