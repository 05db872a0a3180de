#include "store/repair/piece_message.h"

#include "codec/fields.h"

namespace rutile::store {
namespace {

constexpr std::uint8_t kPieceChannel = 15;

}  // namespace

void Fields(auto& io, codec::Is<PieceQuery> auto& query) {
  io(query.number, query.region, query.min_applied, query.range.family, query.range.begin,
     query.range.end, query.wants_records);
}

void Fields(auto& io, codec::Is<PieceReply> auto& reply) {
  io(reply.number, reply.applied, reply.end, reply.records);
}

Datagram ToDatagram(const PieceMessage& message) {
  return {.channel = kPieceChannel, .payload = codec::EncodeFields(message)};
}

std::optional<PieceMessage> PieceMessageOf(const Datagram& datagram) {
  PieceMessage message;
  if (datagram.channel != kPieceChannel || !codec::DecodeFields(datagram.payload, message)) {
    return std::nullopt;
  }
  return message;
}

}  // namespace rutile::store
