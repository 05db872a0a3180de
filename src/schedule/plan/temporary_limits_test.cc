#include "schedule/plan/temporary_limits.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <string>

namespace rutile::schedule {
namespace {

TemporaryLimits ReadStoredLimits(const std::string& value, std::uint64_t now_ms) {
  placement::EtcdStore etcd;
  engine::WriteBatch changes;
  etcd.PutUnversioned(TemporaryLimits::kKey, value, changes);
  return ReadTemporaryLimits(etcd, now_ms);
}

TEST(TemporaryLimits, HaveGoldenBytesAndExpire) {
  const TemporaryLimits limits{
      .by_name = {{"merge-schedule-limit", {.value = 2, .set_at_ms = 7, .expires_at_ms = 100}}}};
  const std::string golden = "\1\1\x14merge-schedule-limit\2\7\x64";
  EXPECT_EQ(EncodeTemporaryLimits(limits), golden);
  EXPECT_EQ(ReadStoredLimits(golden, 99), limits);
  EXPECT_EQ(ReadStoredLimits(golden, 100), TemporaryLimits());
  for (std::size_t size = 0; size < golden.size(); ++size) {
    EXPECT_EQ(ReadStoredLimits(golden.substr(0, size), 0), TemporaryLimits()) << size;
  }
}

}  // namespace
}  // namespace rutile::schedule
