#include "api/tikv/pair_sinks.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <cstddef>
#include <cstdint>
#include <cstring>

namespace rutile::rpc {
namespace {

using google::protobuf::io::CodedOutputStream;

// Returns the encoded size of a length-delimited field with a one-byte tag.
std::size_t DelimitedFieldBytes(std::size_t length) {
  return 1 + CodedOutputStream::VarintSize64(length) + length;
}

// Returns the encoded size of a `bytes` field. An empty one is omitted.
std::size_t EncodedFieldBytes(std::string_view bytes) {
  return bytes.empty() ? 0 : DelimitedFieldBytes(bytes.size());
}

// Writes the tag and the length of a length-delimited field, and returns the position after them.
template <int kNumber>
std::uint8_t* WriteFieldHeader(std::size_t length, std::uint8_t* out) {
  static_assert(kNumber < 16, "the tag must fit in one byte");
  using Format = google::protobuf::internal::WireFormatLite;
  *out = static_cast<std::uint8_t>(Format::MakeTag(kNumber, Format::WIRETYPE_LENGTH_DELIMITED));
  return CodedOutputStream::WriteVarint64ToArray(length, out + 1);
}

template <int kNumber>
std::uint8_t* WriteBytesField(std::string_view bytes, std::uint8_t* out) {
  if (bytes.empty()) return out;
  out = WriteFieldHeader<kNumber>(bytes.size(), out);
  std::memcpy(out, bytes.data(), bytes.size());
  return out + bytes.size();
}

}  // namespace

void MessagePairSink::Add(std::string_view key, std::string_view value) {
  kvrpcpb::KvPair* pair = pairs_.Add();
  pair->set_key(key.data(), key.size());
  if (!value.empty()) pair->set_value(value.data(), value.size());
}

void EncodingPairSink::Add(std::string_view key, std::string_view value) {
  const std::size_t pair_bytes = EncodedFieldBytes(key) + EncodedFieldBytes(value);
  const std::size_t offset = encoded_.size();
  encoded_.resize(offset + DelimitedFieldBytes(pair_bytes));
  auto* out = reinterpret_cast<std::uint8_t*>(encoded_.data() + offset);
  out = WriteFieldHeader<kvrpcpb::RawScanResponse::kKvsFieldNumber>(pair_bytes, out);
  out = WriteBytesField<kvrpcpb::KvPair::kKeyFieldNumber>(key, out);
  WriteBytesField<kvrpcpb::KvPair::kValueFieldNumber>(value, out);
}

void ScanResponseEncoder::Consume(std::string_view key, std::string_view value,
                                  mvcc::Timestamp /*commit_ts*/) {
  static_assert(int{kvrpcpb::ScanResponse::kPairsFieldNumber} ==
                int{kvrpcpb::RawScanResponse::kKvsFieldNumber});
  pairs_.Add(key, value);
}

void ScanResponseEncoder::Finish() {
  if (rest_.has_region_error() || rest_.has_error()) pairs_.Clear();
  rest_.AppendToString(encoded_);
}

}  // namespace rutile::rpc
