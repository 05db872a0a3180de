#include "client/routing/key_codec.h"

#include <gtest/gtest.h>

#include <string>

#include "codec/memcomparable.h"

namespace rutile::client {
namespace {

using namespace std::string_literals;

TEST(KeyCodec, InV1AKeyIsTheSameEverywhere) {
  const KeyCodec key_codec(codec::ApiVersion::kV1, codec::KeyMode::kRaw, 7);
  EXPECT_EQ(key_codec.EncodeKey("k"), "k");
  EXPECT_EQ(key_codec.EncodeEndKey(""), "");
  EXPECT_GT(key_codec.EncodeReverseStartKey(""), std::string(8192, '\xff'));
  EXPECT_EQ(key_codec.EncodeReverseStartKey("k"), "k");
  EXPECT_EQ(key_codec.EncodeRegionKey("k"), "k");
  EXPECT_EQ(key_codec.DecodeKey("k"), "k");
  EXPECT_TRUE(key_codec.IsInKeyspace("k"));
  EXPECT_TRUE(key_codec.is_identity());
}

TEST(KeyCodec, InV2AKeyHasItsKeyspacePrefix) {
  const KeyCodec key_codec(codec::ApiVersion::kV2, codec::KeyMode::kRaw, 7);
  EXPECT_EQ(key_codec.EncodeKey("k"), "r\0\0\7k"s);
  EXPECT_EQ(key_codec.EncodeEndKey("k"), "r\0\0\7k"s);
  EXPECT_EQ(key_codec.EncodeEndKey(""), "r\0\0\10"s);
  EXPECT_EQ(key_codec.DecodeKey("r\0\0\7k"s), "k");
  EXPECT_TRUE(key_codec.IsInKeyspace("r\0\0\7"s));
  EXPECT_FALSE(key_codec.IsInKeyspace("r\0\0\10k"s));
  EXPECT_FALSE(key_codec.IsInKeyspace("x\0\0\7k"s));
  EXPECT_FALSE(key_codec.is_identity());
  const KeyCodec transactional(codec::ApiVersion::kV2, codec::KeyMode::kTransactional, 7);
  EXPECT_EQ(transactional.EncodeKey("k"), "x\0\0\7k"s);
}

TEST(KeyCodec, InV2RegionKeysAreMemcomparable) {
  const KeyCodec key_codec(codec::ApiVersion::kV2, codec::KeyMode::kRaw, 7);
  const std::string region_key = key_codec.EncodeRegionKey(key_codec.EncodeKey("k"));
  EXPECT_EQ(region_key, codec::EncodeMemcomparable("r\0\0\7k"s));
}

}  // namespace
}  // namespace rutile::client
