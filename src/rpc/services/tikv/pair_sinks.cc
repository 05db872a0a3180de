#include "rpc/services/tikv/pair_sinks.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <cstddef>

#include "codec/integers.h"

namespace rutile::rpc {
namespace {

// Returns the encoded size of a `bytes` field with a one-byte tag. An empty one is omitted.
std::size_t EncodedFieldBytes(std::string_view bytes) {
  if (bytes.empty()) return 0;
  return 1 + google::protobuf::io::CodedOutputStream::VarintSize64(bytes.size()) + bytes.size();
}

// Appends the tag and the length of a length-delimited field.
template <int kNumber>
void AppendFieldHeader(std::size_t length, std::string* out) {
  static_assert(kNumber < 16, "the tag must fit in one byte");
  using Format = google::protobuf::internal::WireFormatLite;
  out->push_back(static_cast<char>(Format::MakeTag(kNumber, Format::WIRETYPE_LENGTH_DELIMITED)));
  codec::PutVarint(out, length);
}

template <int kNumber>
void AppendBytesField(std::string_view bytes, std::string* out) {
  if (bytes.empty()) return;
  AppendFieldHeader<kNumber>(bytes.size(), out);
  out->append(bytes);
}

}  // namespace

void MessagePairSink::Add(std::string_view key, std::string_view value) {
  kvrpcpb::KvPair* pair = pairs_.Add();
  pair->set_key(key.data(), key.size());
  if (!value.empty()) pair->set_value(value.data(), value.size());
}

void EncodingPairSink::Add(std::string_view key, std::string_view value) {
  AppendFieldHeader<kvrpcpb::RawScanResponse::kKvsFieldNumber>(
      EncodedFieldBytes(key) + EncodedFieldBytes(value), &encoded_);
  AppendBytesField<kvrpcpb::KvPair::kKeyFieldNumber>(key, &encoded_);
  AppendBytesField<kvrpcpb::KvPair::kValueFieldNumber>(value, &encoded_);
}

}  // namespace rutile::rpc
