#pragma once

#include <string_view>

#include "kv/raw/raw_kv.h"
#include "mvcc/scanner.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/byte_chain.h"

namespace rutile::rpc {

// Adds the pairs of a raw scan to a repeated field of the response. Not thread-safe.
class MessagePairSink final : public kv::RawPairSink {
 public:
  using Pairs = google::protobuf::RepeatedPtrField<kvrpcpb::KvPair>;

  // `pairs` must outlive the scan.
  explicit MessagePairSink(Pairs* pairs) : pairs_(*pairs) {}

  void Add(std::string_view key, std::string_view value) override;
  void Clear() override { pairs_.Clear(); }

 private:
  Pairs& pairs_;
};

// Encodes the pairs of a scan in the wire format of RawScanResponse and ScanResponse, into the
// blocks that go to the socket. A KvPair message would take four allocations for each pair, and two
// more passes to measure and serialize.
//
// Not thread-safe.
class EncodingPairSink final : public kv::RawPairSink, public mvcc::PairSink {
 public:
  // `encoded` must be empty, and outlive the scan.
  explicit EncodingPairSink(transport::ByteChain* encoded) : encoded_(*encoded) {}

  void Add(std::string_view key, std::string_view value) override;
  void Consume(std::string_view key, std::string_view value,
               mvcc::Timestamp /*commit_ts*/) override {
    Add(key, value);
  }
  void Clear() override { encoded_.Clear(); }

 private:
  transport::ByteChain& encoded_;
};

}  // namespace rutile::rpc
