#include "client/raw/raw_format.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "codec/memcomparable.h"

namespace rutile::client {
namespace {

TEST(RawFormat, TtlsAreAssumedOnlyWithEvidence) {
  EXPECT_EQ(RawFormatFromRejection("cmd: raw_get, storage: V1, request: V2"),
            (RawFormat{.has_ttls = false, .may_have_transactions = true}));
  EXPECT_EQ(RawFormatFromRejection("cmd: raw_get, storage: V1ttl, request: V2"),
            (RawFormat{.has_ttls = true, .may_have_transactions = false}));
  EXPECT_EQ(RawFormatFromRejection(""), std::nullopt);
  EXPECT_EQ(RawFormatFromRejection("some other error"), std::nullopt);
}

TEST(RawFormat, OnlyAnEncodedKeyWithATimestampIsVersioned) {
  const std::string encoded = codec::EncodeMemcomparable("a long enough key");
  EXPECT_EQ(VersionedKeyOf(encoded + "12345678"), "a long enough key");
  EXPECT_EQ(VersionedKeyOf(encoded), std::nullopt);
  EXPECT_EQ(VersionedKeyOf(encoded + std::string(17, 'x')), std::nullopt);
  EXPECT_EQ(VersionedKeyOf(std::string(17, 'x')), std::nullopt);
  EXPECT_EQ(VersionedKeyOf("12345678"), std::nullopt);
}

}  // namespace
}  // namespace rutile::client
