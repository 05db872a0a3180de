#include "node/feeds_json.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <nlohmann/json.hpp>

#include "feed/feeds.h"

namespace rutile::node {
namespace {

TEST(FeedsJson, ListsTheConsumersWithTheHighestLag) {
  feed::Statistics feeds;
  for (std::uint64_t i = 1; i <= kMaxListedConsumers + 1; ++i) {
    feeds.consumers.push_back({.id = feed::ConsumerId(i),
                               .resolved_ts = mvcc::kMaxTimestamp,
                               .lag = Seconds(static_cast<std::int64_t>(i))});
  }
  const nlohmann::json json = nlohmann::json::parse(FeedsJson(feeds));
  EXPECT_EQ(json["consumer_count"], kMaxListedConsumers + 1);
  ASSERT_EQ(json["consumers"].size(), kMaxListedConsumers);
  EXPECT_EQ(json["consumers"].front()["lag_seconds"], kMaxListedConsumers + 1);
  EXPECT_EQ(json["consumers"].front()["resolved_ts"], "18446744073709551615");
  EXPECT_EQ(json["consumers"].back()["id"], 2);
}

TEST(FeedsJson, EscapesNamesAndShowsNoLagWithoutTimestamps) {
  const feed::Statistics feeds{.consumers = {{.name = "a\x1b\xff"}}};
  const nlohmann::json consumer = nlohmann::json::parse(FeedsJson(feeds))["consumers"][0];
  EXPECT_STRCASEEQ(consumer["name"].get<std::string>().c_str(), R"(a\x1b\xff)");
  EXPECT_TRUE(consumer["resolved_ts"].is_null());
  EXPECT_TRUE(consumer["lag_seconds"].is_null());
}

}  // namespace
}  // namespace rutile::node
