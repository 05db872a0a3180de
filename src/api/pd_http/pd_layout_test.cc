#include "api/pd_http/pd_layout.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <string>
#include <utility>

namespace rutile::rpc {
namespace {

std::string BodyInLayout(PdLayout layout, std::string json) {
  return WithPdLayout(layout, {.body = std::move(json)}).body;
}

TEST(PdLayouts, MembersKeepTheirOrderAndEmptyContainersHaveOneLine) {
  const std::string json = R"({"z":[1.50,{"b":null}],"a":{},"c":[[]]})";
  EXPECT_EQ(BodyInLayout(PdLayout::kV1, json), R"({
  "z": [
    1.50,
    {
      "b": null
    }
  ],
  "a": {},
  "c": [
    []
  ]
}
)");
  EXPECT_EQ(BodyInLayout(PdLayout::kV2, R"({"a":[1]})"), "{\n    \"a\": [\n        1\n    ]\n}");
  EXPECT_EQ(BodyInLayout(PdLayout::kV1Regions, json), json);
  EXPECT_EQ(BodyInLayout(PdLayout::kUnchanged, json), json);
}

TEST(PdLayouts, StringsKeepTheirValues) {
  const std::string json = R"(["a,b:{c}[]","\"","\\","<&>"])";
  const std::string body = BodyInLayout(PdLayout::kV1, json);
  EXPECT_EQ(body, R"([
  "a,b:{c}[]",
  "\"",
  "\\",
  "\u003c\u0026\u003e"
]
)");
  EXPECT_EQ(nlohmann::json::parse(body), nlohmann::json::parse(json));
}

TEST(PdLayouts, AMessageOfV1EndsWithANewline) {
  EXPECT_EQ(BodyInLayout(PdLayout::kV1, R"("a < b")"), "\"a < b\"\n");
  EXPECT_EQ(BodyInLayout(PdLayout::kV1Regions, R"("no")"), "\"no\"\n");
  EXPECT_EQ(BodyInLayout(PdLayout::kV2, R"("no")"), "\"no\"");
  EXPECT_EQ(BodyInLayout(PdLayout::kV1, ""), "");
  EXPECT_EQ(WithPdLayout(PdLayout::kV1, {.content_type = "text/plain", .body = "a,b"}).body, "a,b");
}

}  // namespace
}  // namespace rutile::rpc
