#include "kv/consistency/check_message.h"

#include "codec/integers.h"

namespace rutile::kv {
namespace {

enum class CheckMessageKind : std::uint8_t { kQuery = 1, kReply = 2, kVerdict = 3 };

template <class Message>
std::string EncodeCheckHeader(CheckMessageKind kind, const Message& message) {
  std::string out;
  codec::PutFixed8(&out, static_cast<std::uint8_t>(kind));
  codec::PutVarint(&out, message.region.value());
  codec::PutVarint(&out, message.peer.value());
  return out;
}

void PutPosition(std::string* out, const DataPosition& position) {
  codec::PutVarint(out, position.range);
  codec::PutBytes(out, position.key);
}

DataPosition ReadPosition(codec::Reader& reader) {
  const std::size_t range = reader.Varint();
  return {.range = range, .key = std::string(reader.Bytes())};
}

std::string EncodeOne(const SliceQuery& query) {
  std::string out = EncodeCheckHeader(CheckMessageKind::kQuery, query);
  codec::PutVarint(&out, query.number);
  codec::PutVarint(&out, query.at.value());
  PutPosition(&out, query.from);
  codec::PutVarint(&out, query.slice_bytes);
  codec::PutVarint(&out, query.agreed.value());
  codec::PutVarint(&out, query.method);
  return out;
}

std::string EncodeOne(const SliceReply& reply) {
  std::string out = EncodeCheckHeader(CheckMessageKind::kReply, reply);
  codec::PutVarint(&out, reply.number);
  codec::PutVarint(&out, reply.at.value());
  codec::PutFixed64(&out, reply.found.hash);
  codec::PutVarint(&out, reply.found.records);
  codec::PutVarint(&out, reply.found.bytes);
  PutPosition(&out, reply.found.next);
  codec::PutFixed8(&out, reply.is_copy ? 1 : 0);
  return out;
}

std::string EncodeOne(const SliceVerdict& verdict) {
  std::string out = EncodeCheckHeader(CheckMessageKind::kVerdict, verdict);
  codec::PutVarint(&out, verdict.at.value());
  return out;
}

}  // namespace

std::string Encode(const ConsistencyCheckMessage& message) {
  return std::visit([](const auto& one) { return EncodeOne(one); }, message);
}

Result<ConsistencyCheckMessage> DecodeConsistencyCheckMessage(std::string_view bytes) {
  codec::Reader reader(bytes);
  ConsistencyCheckMessage message;
  const auto kind = static_cast<CheckMessageKind>(reader.Fixed8());
  const RegionId region(reader.Varint());
  const PeerId peer(reader.Varint());
  if (kind == CheckMessageKind::kQuery) {
    SliceQuery query{.region = region, .peer = peer, .number = reader.Varint()};
    query.at = Index(reader.Varint());
    query.from = ReadPosition(reader);
    query.slice_bytes = reader.Varint();
    query.agreed = Index(reader.Varint());
    query.method = reader.Varint();
    message = std::move(query);
  } else if (kind == CheckMessageKind::kReply) {
    SliceReply reply{.region = region, .peer = peer, .number = reader.Varint()};
    reply.at = Index(reader.Varint());
    reply.found.hash = reader.Fixed64();
    reply.found.records = reader.Varint();
    reply.found.bytes = reader.Varint();
    reply.found.next = ReadPosition(reader);
    reply.is_copy = reader.Fixed8() != 0;
    message = std::move(reply);
  } else if (kind == CheckMessageKind::kVerdict) {
    message = SliceVerdict{.region = region, .peer = peer, .at = Index(reader.Varint())};
  } else {
    return Status(Code::kCorruption, "consistency check message of an unknown kind");
  }
  if (!reader.Done()) {
    return Status(Code::kCorruption, "malformed consistency check message");
  }
  return message;
}

}  // namespace rutile::kv
