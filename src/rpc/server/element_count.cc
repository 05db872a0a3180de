#include "rpc/server/element_count.h"

#include <fmt/core.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>
#include <google/protobuf/wire_format.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <cstdint>
#include <string>

namespace rutile::rpc {
namespace {

// Walks an encoded message and counts its elements, until the count exceeds the limit.
class ElementCounter {
 public:
  explicit ElementCounter(std::size_t limit) : limit_(limit) {}

  bool exceeded() const { return count_ > limit_; }

  void CountMessage(const google::protobuf::Descriptor& type, std::string_view bytes, int depth) {
    Input in(reinterpret_cast<const std::uint8_t*>(bytes.data()), static_cast<int>(bytes.size()));
    while (!bytes.empty() && !exceeded()) {
      const auto begin = static_cast<std::size_t>(in.CurrentPosition());
      if (begin == bytes.size()) return;
      if (depth <= kMaxDepth && CountField(type, bytes, in, depth)) continue;
      // The parser may accept more than this walk does, so assume the worst about the rest.
      count_ += bytes.size() - begin;
      return;
    }
  }

 private:
  using Field = google::protobuf::FieldDescriptor;
  using Input = google::protobuf::io::CodedInputStream;
  using Wire = google::protobuf::internal::WireFormatLite;

  // This is the recursion limit of protobuf's parser.
  static constexpr int kMaxDepth = 100;

  // Consumes one field of `message`. Returns false if it is malformed or a group.
  bool CountField(const google::protobuf::Descriptor& type, std::string_view message, Input& in,
                  int depth) {
    const std::uint32_t tag = in.ReadTag();
    const Wire::WireType wire = Wire::GetTagWireType(tag);
    if (tag == 0 || wire == Wire::WIRETYPE_START_GROUP) return false;
    const Field* field = type.FindFieldByNumber(Wire::GetTagFieldNumber(tag));
    // A field with another wire type than it is declared with is kept as an unknown one. A member
    // of a oneof is allocated again each time that it follows another member.
    const bool is_plain =
        field != nullptr && !field->is_repeated() && field->type() != Field::TYPE_MESSAGE &&
        field->containing_oneof() == nullptr &&
        wire == google::protobuf::internal::WireFormat::WireTypeForFieldType(field->type());
    if (!is_plain) ++count_;
    if (wire != Wire::WIRETYPE_LENGTH_DELIMITED) return Wire::SkipField(&in, tag);
    int size = 0;
    if (!in.ReadVarintSizeAsInt(&size)) return false;
    const auto begin = static_cast<std::size_t>(in.CurrentPosition());
    if (!in.Skip(size)) return false;
    const std::string_view content = message.substr(begin, static_cast<std::size_t>(size));
    if (field == nullptr) return true;
    if (field->type() == Field::TYPE_MESSAGE) {
      CountMessage(*field->message_type(), content, depth + 1);
    } else if (field->is_packable()) {
      // Each varint ends with the only one of its bytes that is below 0x80.
      count_ += static_cast<std::size_t>(std::ranges::count_if(
          content, [](char byte) { return static_cast<std::uint8_t>(byte) < 0x80; }));
    }
    return true;
  }

  const std::size_t limit_;
  std::size_t count_ = 0;
};

}  // namespace

Status CheckElementCount(const transport::Message& prototype, std::string_view encoded,
                         std::size_t max_elements) {
  // Each element takes at least one byte, so nearly all requests return here.
  if (encoded.size() <= max_elements) return {};
  ElementCounter counter(max_elements);
  counter.CountMessage(*static_cast<const google::protobuf::Message&>(prototype).GetDescriptor(),
                       encoded, 0);
  if (!counter.exceeded()) return {};
  return Status(
      Code::kResourceExhausted,
      fmt::format("the {} is malformed or has more than {} elements; send fewer per request",
                  prototype.GetTypeName(), max_elements));
}

}  // namespace rutile::rpc
