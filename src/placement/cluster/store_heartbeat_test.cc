#include "placement/cluster/store_heartbeat.h"

#include <gtest/gtest.h>

#include "codec/integers.h"

namespace rutile::placement {
namespace {

TEST(StoreHeartbeat, CarriesTheClusterTime) {
  const StoreHeartbeat heartbeat{.store = StoreId(7), .cluster_ms = 300};
  EXPECT_NE(Encode(heartbeat).find("\x27\x02\xAC\x02"), std::string::npos);
  EXPECT_EQ(DecodeStoreHeartbeat(Encode(heartbeat)), heartbeat);
}

TEST(StoreHeartbeat, AZoneThatIsNotPrintableIsEscaped) {
  const StoreHeartbeat heartbeat{.store = StoreId(7), .labels = {{"zone", "z\xFCrich"}}};
  EXPECT_EQ(DecodeStoreHeartbeat(Encode(heartbeat)).value().labels.at("zone"), "z\\xfcrich");
}

TEST(StoreHeartbeat, RoundTrips) {
  StoreHeartbeat heartbeat{
      .store = StoreId(7),
      .status_address = "10.0.0.1:20180",
      .wall_ms = 1234567890123,
      .cluster_version = 2,
      .process = 5,
      .free_mib = 6,
      .labels = {{"rack", "r1"}, {"zone", "west"}},
      .load = {.requests_per_second = 100'000, .write_p99_us = 900, .read_p99_us = 80},
      .is_slow = true,
      .was_slow = true,
      .is_stopping = true,
      .has_transactional_keys = true};
  EXPECT_EQ(DecodeStoreHeartbeat(Encode(heartbeat)), heartbeat);
  heartbeat.leader_time = {.term = Term(3), .ms = 99};
  heartbeat.process_info = {.started_ms = 12,
                            .commit = "1a2b",
                            .config_address = "10.0.0.1:20160",
                            .disk_mib = 700,
                            .version = "1.2.3"};
  EXPECT_EQ(DecodeStoreHeartbeat(Encode(heartbeat)), heartbeat);
}

TEST(StoreHeartbeat, MissingClusterVersionMeansTheFirst) {
  std::string earlier;
  codec::PutFixed8(&earlier, StoreHeartbeat::kFormat);
  codec::PutVarint(&earlier, 1);
  codec::PutBytes(&earlier, "\x07");
  EXPECT_EQ(DecodeStoreHeartbeat(earlier), StoreHeartbeat{.store = StoreId(7)});
  EXPECT_EQ(StoreHeartbeat().cluster_version, cluster_version::kFirst);
}

TEST(StoreHeartbeat, UnknownFieldsAreSkipped) {
  const StoreHeartbeat heartbeat{.store = StoreId(7), .wall_ms = 5};
  std::string later = Encode(heartbeat);
  codec::PutVarint(&later, 99);
  codec::PutBytes(&later, "what nobody knows yet");
  EXPECT_EQ(DecodeStoreHeartbeat(later), heartbeat);
}

TEST(StoreHeartbeat, HandlesTruncatedAndForeignMessages) {
  const std::string encoded =
      Encode({.store = StoreId(7), .status_address = "a:1", .wall_ms = 500});
  EXPECT_FALSE(DecodeStoreHeartbeat(""));
  EXPECT_FALSE(DecodeStoreHeartbeat("\x01" + encoded.substr(1)));
  for (std::size_t size = 1; size < encoded.size(); ++size) {
    const auto truncated = DecodeStoreHeartbeat(encoded.substr(0, size));
    EXPECT_EQ(truncated.value_or(StoreHeartbeat{.store = StoreId(7)}).store, StoreId(7)) << size;
  }
}

}  // namespace
}  // namespace rutile::placement
