#include "cop/codec/request_parser.h"

#include <fmt/core.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>
#include <google/protobuf/wire_format_lite.h>

#include <cstdint>
#include <string>

#include "codec/integers.h"

namespace rutile::cop {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using WireFormat = google::protobuf::internal::WireFormatLite;

constexpr int kMaxRequestDepth = 1000;
// A message, a string or an unknown field takes at most this much beside its payload. That includes
// its slot in a repeated field that has just doubled.
constexpr std::size_t kParsedFieldBytes = 160;
constexpr std::size_t kParsedNumberBytes = 32;
constexpr std::size_t kStringCopyBytes = 48;
// For a request up to this size it is cheaper to assume the worst than to look at its fields.
constexpr std::size_t kSmallRequestBytes = 2048;

struct ParseCost {
  std::size_t message = 0;
  std::size_t strings = 0;
};

// Adds up the fields of an encoded message without allocating. Returns false if it is malformed.
bool AddParseCost(std::string_view bytes, const Descriptor& type, int depth, ParseCost* cost) {
  if (depth > kMaxRequestDepth) return false;
  codec::Reader reader(bytes);
  while (reader.ok() && !reader.rest().empty()) {
    const std::uint64_t tag = reader.Varint();
    if (tag > UINT32_MAX) return false;
    const WireFormat::WireType wire = WireFormat::GetTagWireType(static_cast<std::uint32_t>(tag));
    std::string_view payload;
    switch (wire) {
      case WireFormat::WIRETYPE_VARINT: reader.Varint(); break;
      case WireFormat::WIRETYPE_FIXED64: reader.Fixed64(); break;
      case WireFormat::WIRETYPE_FIXED32: reader.Fixed32(); break;
      case WireFormat::WIRETYPE_LENGTH_DELIMITED: payload = reader.Bytes(); break;
      default: return false;
    }
    const FieldDescriptor* field = type.FindFieldByNumber(static_cast<int>(tag >> 3));
    const bool has_payload = wire == WireFormat::WIRETYPE_LENGTH_DELIMITED;
    if (field != nullptr && has_payload && field->is_packable()) {
      cost->message += kParsedNumberBytes * payload.size();
    } else if (field == nullptr || wire != WireFormat::WireTypeForFieldType(
                                               static_cast<WireFormat::FieldType>(field->type()))) {
      cost->message += kParsedFieldBytes + payload.size();
    } else if (field->type() == FieldDescriptor::TYPE_MESSAGE) {
      cost->message += kParsedFieldBytes;
      if (!AddParseCost(payload, *field->message_type(), depth + 1, cost)) return false;
    } else if (has_payload) {
      cost->message += kParsedFieldBytes / 2 + payload.size();
      // AVG builds its argument twice.
      cost->strings += 2 * (payload.size() + (field->is_repeated() ? kStringCopyBytes : 0));
    } else if (field->is_repeated()) {
      cost->message += kParsedNumberBytes;
    }
  }
  return reader.ok();
}

}  // namespace

Result<ParsedMemory> ParseRequest(std::string_view bytes, MemoryBudget& budget,
                                  google::protobuf::Message* message) {
  const auto malformed = [message] {
    return Status(
        Code::kInvalidArgument,
        fmt::format(
            "the request is not a valid {}, or its expressions are nested more than {} deep",
            message->GetTypeName(), kMaxRequestDepth));
  };
  ParseCost cost;
  if (bytes.size() <= kSmallRequestBytes) {
    // A field has at least two bytes.
    cost = {.message = bytes.size() * kParsedFieldBytes / 2,
            .strings = bytes.size() * kStringCopyBytes};
  } else if (!AddParseCost(bytes, *message->GetDescriptor(), 0, &cost)) {
    return malformed();
  }
  ParsedMemory memory{.message = Reservation(budget), .strings = Reservation(budget)};
  if (!memory.message.Grow(cost.message) || !memory.strings.Grow(cost.strings))
    return budget.status();
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                            static_cast<int>(bytes.size()));
  in.SetRecursionLimit(kMaxRequestDepth);
  if (!message->ParseFromCodedStream(&in) || !in.ConsumedEntireMessage()) return malformed();
  return memory;
}

}  // namespace rutile::cop
