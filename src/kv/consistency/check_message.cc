#include "kv/consistency/check_message.h"

#include "codec/fields.h"

namespace rutile::kv {
namespace {

// The first byte of a message. It counts the alternatives of ConsistencyCheckMessage.
enum class CheckMessageKind : std::uint8_t { kQuery = 1, kReply = 2, kVerdict = 3, kOutcome = 4 };

}  // namespace

void Fields(auto& io, codec::Is<DataPosition> auto& position) { io(position.range, position.key); }
void Fields(auto& io, codec::Is<DataHash> auto& found) {
  io(codec::Fixed(found.hash), found.records, found.bytes, found.next);
}
void Fields(auto& io, codec::Is<ListedRecord> auto& record) {
  io(record.range, record.family, record.key, codec::Fixed(record.digest), record.prefix,
     record.bytes, record.detail);
}
void Fields(auto& io, codec::Is<SliceQuery> auto& query) {
  io(query.region, query.peer, query.number, query.at, query.from, query.slice_bytes, query.agreed,
     query.method);
}
void Fields(auto& io, codec::Is<SliceReply> auto& reply) {
  io(reply.region, reply.peer, reply.number, reply.at, reply.found, codec::Fixed(reply.is_copy),
     codec::Rest(reply.records));
}
void Fields(auto& io, codec::Is<SliceVerdict> auto& verdict) {
  io(verdict.region, verdict.peer, verdict.at);
}

void Fields(auto& io, codec::Is<CheckOutcome> auto& outcome) {
  io(outcome.region, outcome.differed, outcome.agreed);
}

std::string Encode(const ConsistencyCheckMessage& message) {
  const auto kind = static_cast<CheckMessageKind>(message.index() + 1);
  return std::visit([kind](const auto& one) { return codec::EncodeTagged(kind, one); }, message);
}

Result<ConsistencyCheckMessage> DecodeConsistencyCheckMessage(std::string_view bytes) {
  codec::FieldReader reader(bytes);
  ConsistencyCheckMessage message;
  switch (static_cast<CheckMessageKind>(reader.Fixed8())) {
    case CheckMessageKind::kQuery: message = reader.Read<SliceQuery>(); break;
    case CheckMessageKind::kReply: message = reader.Read<SliceReply>(); break;
    case CheckMessageKind::kVerdict: message = reader.Read<SliceVerdict>(); break;
    case CheckMessageKind::kOutcome: message = reader.Read<CheckOutcome>(); break;
    default: return Status(Code::kCorruption, "consistency check message of an unknown kind");
  }
  if (!reader.Done()) {
    return Status(Code::kCorruption, "malformed consistency check message");
  }
  return message;
}

}  // namespace rutile::kv
