#include "placement/cluster/store_heartbeat.h"

#include <gtest/gtest.h>

#include "codec/integers.h"

namespace rutile::placement {
namespace {

TEST(NodeNews, AZoneThatIsNotPrintableIsEscaped) {
  const NodeNews news{.store = StoreId(7), .zone = "z\xFCrich"};
  EXPECT_EQ(DecodeNodeNews(Encode(news)).value().zone, "z\\xfcrich");
}

TEST(NodeNews, ComesBackAsItWas) {
  NodeNews news{.store = StoreId(7),
                .status_address = "10.0.0.1:20180",
                .wall_ms = 1234567890123,
                .cluster_version = 2,
                .process = 5,
                .free_mib = 6,
                .zone = "west",
                .load = {.requests_per_second = 100'000, .write_p99_us = 900, .read_p99_us = 80},
                .is_slow = true,
                .is_stopping = true};
  EXPECT_EQ(DecodeNodeNews(Encode(news)), news);
  news.leader_time = {.term = Term(3), .ms = 99};
  EXPECT_EQ(DecodeNodeNews(Encode(news)), news);
}

TEST(NodeNews, WhoDoesNotTellAVersionKnowsTheFirst) {
  std::string earlier;
  codec::PutFixed8(&earlier, NodeNews::kFormat);
  codec::PutVarint(&earlier, 1);
  codec::PutBytes(&earlier, "\x07");
  EXPECT_EQ(DecodeNodeNews(earlier), NodeNews{.store = StoreId(7)});
  EXPECT_EQ(NodeNews().cluster_version, cluster_version::kFirst);
}

TEST(NodeNews, FieldsOfLaterVersionsArePassedOver) {
  const NodeNews news{.store = StoreId(7), .wall_ms = 5};
  std::string later = Encode(news);
  codec::PutVarint(&later, 99);
  codec::PutBytes(&later, "what nobody knows yet");
  EXPECT_EQ(DecodeNodeNews(later), news);
}

TEST(NodeNews, WhatIsCutOffOrSomethingElseIsNone) {
  const std::string whole = Encode({.store = StoreId(7), .status_address = "a:1", .wall_ms = 500});
  EXPECT_FALSE(DecodeNodeNews(""));
  EXPECT_FALSE(DecodeNodeNews("\x01" + whole.substr(1)));
  for (std::size_t size = 1; size < whole.size(); ++size) {
    const auto part = DecodeNodeNews(whole.substr(0, size));
    EXPECT_EQ(part.value_or(NodeNews{.store = StoreId(7)}).store, StoreId(7)) << size;
  }
}

}  // namespace
}  // namespace rutile::placement
