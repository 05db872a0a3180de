#include "api/tikv/pair_sinks.h"

#include <cstddef>

#include "api/tikv/field_encoder.h"

namespace rutile::rpc {

void MessagePairSink::Add(std::string_view key, std::string_view value) {
  kvrpcpb::KvPair* pair = pairs_.Add();
  pair->set_key(key.data(), key.size());
  if (!value.empty()) pair->set_value(value.data(), value.size());
}

void EncodingPairSink::Add(std::string_view key, std::string_view value) {
  constexpr int kPairField = kvrpcpb::RawScanResponse::kKvsFieldNumber;
  constexpr int kKeyField = kvrpcpb::KvPair::kKeyFieldNumber;
  constexpr int kValueField = kvrpcpb::KvPair::kValueFieldNumber;
  static_assert(kPairField == kvrpcpb::ScanResponse::kPairsFieldNumber);
  if (encoded_.empty()) encoded_.Tail(transport::ByteChain::kBlockBytes);
  // Empty fields are omitted.
  std::size_t pair_bytes = key.empty() ? 0 : FieldEncoder::DelimitedBytes(kKeyField, key.size());
  if (!value.empty()) pair_bytes += FieldEncoder::DelimitedBytes(kValueField, value.size());
  FieldEncoder headers;
  headers.Header(kPairField, pair_bytes);
  if (!key.empty()) headers.Header(kKeyField, key.size());
  encoded_.Append(headers.bytes());
  encoded_.Append(key);
  if (value.empty()) return;
  encoded_.Append(FieldEncoder().Header(kValueField, value.size()).bytes());
  encoded_.Append(value);
}

}  // namespace rutile::rpc
