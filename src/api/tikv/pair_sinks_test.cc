#include "api/tikv/pair_sinks.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <string>

namespace rutile::rpc {
namespace {

TEST(PairSinks, EncodingHasTheBytesThatProtobufWrites) {
  kvrpcpb::RawScanResponse response;
  transport::ByteChain encoded;
  MessagePairSink message_sink(response.mutable_kvs());
  EncodingPairSink encoding_sink(&encoded);
  // These sizes lie on both sides of the steps in a varint's length.
  for (const std::size_t key_bytes : {0U, 1U, 125U, 126U, 127U, 128U}) {
    for (const std::size_t value_bytes : {0U, 1U, 127U, 128U, 16'383U, 16'384U}) {
      const std::string key(key_bytes, 'k'), value(value_bytes, '\0');
      message_sink.Add(key, value);
      encoding_sink.Add(key, value);
    }
  }
  EXPECT_EQ(response.kvs_size(), 36);
  EXPECT_TRUE(encoded.Flatten() == response.SerializeAsString());
}

}  // namespace
}  // namespace rutile::rpc
