#include "node/status/status_codec.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::node {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

TEST(StatusCodec, AStatusSurvivesItsEncoding) {
  NodeStatus status{.cluster = ClusterId(UINT64_MAX), .name = "n\"1", .health = HealthStatus()};
  status.members = {{.store = StoreId(2), .clock_off_by_seconds = -1.5}};
  status.replicas = {{.region = RegionId(7), .members = {{.role = "voter"}}, .poisoned = "why"}};
  status.unlisted = {.replicas = 3};
  status.feeds = {R"({"streams":1})"};
  status.engine = {{"a", 1}};
  const std::string json = ToJson(status);
  EXPECT_EQ(ToJson(ParseNodeStatus(json).value()), json);
  EXPECT_THAT(json, HasSubstr(R"({"cluster_id":18446744073709551615,"store_id":0,"name":"n\"1",)"));
  EXPECT_THAT(json, HasSubstr(R"("clock_off_by_seconds":-1.5,"silent_seconds":null)"));
  EXPECT_THAT(json, HasSubstr(R"("peers":[],"poisoned":"why"})"));
  EXPECT_THAT(json, Not(HasSubstr("damage")));
}

TEST(StatusCodec, TheHealthOfAClusterIsAtTheTopLevel) {
  const ClusterStatus status{.nodes = {{.store = StoreId(4), .name = "n1", .zone = "a"}},
                             .health = {.healthy = true}};
  const std::string json = ToJson(status);
  EXPECT_THAT(json, HasSubstr(R"("moves_under_way":0,"healthy":true,"problems":[],)"));
  const ClusterStatus parsed = ParseClusterStatus(json).value();
  EXPECT_TRUE(parsed.health.healthy);
  ASSERT_NE(parsed.Find("4"), nullptr);
  EXPECT_EQ(LabelsOf(*parsed.Find("n1")).at("zone"), "a");
}

TEST(StatusCodec, MissingUnknownAndMistypedFieldsKeepTheirDefaults) {
  const NodeStatus status =
      ParseNodeStatus(R"({"name": "n1", "later": [1], "store_id": "x", "disk": 3,
      "cluster_version": -1, "hot": {}, "members": [{"name": "n2"}, 5],
      "replicas": [{"peers": null}]})")
          .value();
  EXPECT_EQ(status.name, "n1");
  EXPECT_TRUE(status.store.IsZero());
  EXPECT_EQ(status.cluster_version, 0U);
  EXPECT_FALSE(status.health);
  ASSERT_EQ(status.members.size(), 2U);
  EXPECT_FALSE(status.members[0].rutile_version);
  EXPECT_EQ(status.replicas.size(), 1U);
  for (const char* text : {"", "[]", "{", "7"}) EXPECT_FALSE(ParseNodeStatus(text)) << text;
}

}  // namespace
}  // namespace rutile::node
