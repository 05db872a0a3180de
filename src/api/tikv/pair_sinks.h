#pragma once

#include <string>
#include <string_view>

#include "kv/raw/raw_kv.h"
#include "mvcc/scanner.h"
#include "proto/kvrpcpb.pb.h"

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

// Appends the pairs of a raw scan to a string, in the wire format of RawScanResponse. A KvPair
// message would take four allocations for each pair, and two more passes to measure and serialize.
//
// Not thread-safe.
class EncodingPairSink final : public kv::RawPairSink {
 public:
  // `encoded` must be empty, and outlive the scan.
  explicit EncodingPairSink(std::string* encoded) : encoded_(*encoded) {}

  void Add(std::string_view key, std::string_view value) override;
  void Clear() override { std::string().swap(encoded_); }

 private:
  std::string& encoded_;
};

// Builds a serialized ScanResponse. The leading pairs are encoded as they are read. Errors, and all
// items from the first lock on, are collected in a message, which Finish() appends.
//
// Not thread-safe.
class ScanResponseEncoder final : public mvcc::PairSink {
 public:
  // `encoded` must be empty, and exist until Finish() has returned.
  explicit ScanResponseEncoder(std::string* encoded) : encoded_(encoded), pairs_(encoded) {}

  void Consume(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) override;
  const kvrpcpb::ScanResponse& rest() const { return rest_; }
  kvrpcpb::ScanResponse* mutable_rest() { return &rest_; }
  // Completes the response. If the scan has failed, the leading pairs are discarded.
  void Finish();

 private:
  std::string* const encoded_;
  EncodingPairSink pairs_;
  kvrpcpb::ScanResponse rest_;
};

}  // namespace rutile::rpc
