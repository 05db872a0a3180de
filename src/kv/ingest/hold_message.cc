#include "kv/ingest/hold_message.h"

#include "codec/fields.h"

namespace rutile::kv {

void Fields(auto& io, codec::Is<ImportRef> auto& import) {
  io(import.id, codec::Fixed(import.digest));
}
void Fields(auto& io, codec::Is<HoldMessage> auto& message) {
  io(codec::Fixed(message.kind), message.ingestion.region, codec::Fixed(message.ingestion.token),
     message.reason, codec::Rest(message.imports));
}

std::string EncodeHoldMessage(const HoldMessage& message) { return codec::EncodeFields(message); }

std::optional<HoldMessage> DecodeHoldMessage(std::string_view bytes) {
  using Kind = HoldMessage::Kind;
  HoldMessage message;
  if (!codec::DecodeFields(bytes, message)) return std::nullopt;
  if (message.kind < Kind::kHold || message.kind > Kind::kDiscard) return std::nullopt;
  return message;
}

}  // namespace rutile::kv
