#include "kv/ingest/hold_message.h"

#include "codec/integers.h"

namespace rutile::kv {

std::string EncodeHoldMessage(const HoldMessage& message) {
  std::string out;
  codec::PutFixed8(&out, static_cast<std::uint8_t>(message.kind));
  codec::PutVarint(&out, message.ingestion.region.value());
  codec::PutFixed64(&out, message.ingestion.token);
  codec::PutBytes(&out, message.reason);
  for (const ImportRef& import : message.imports) {
    codec::PutBytes(&out, import.id);
    codec::PutFixed64(&out, import.digest);
  }
  return out;
}

std::optional<HoldMessage> DecodeHoldMessage(std::string_view bytes) {
  using Kind = HoldMessage::Kind;
  codec::Reader reader(bytes);
  HoldMessage message{.kind = static_cast<Kind>(reader.Fixed8()),
                      .ingestion = {.region = RegionId(reader.Varint()), .token = reader.Fixed64()},
                      .reason = std::string(reader.Bytes())};
  while (reader.ok() && !reader.rest().empty()) {
    message.imports.push_back({.id = std::string(reader.Bytes()), .digest = reader.Fixed64()});
  }
  if (!reader.ok() || message.kind < Kind::kHold || message.kind > Kind::kDiscard) {
    return std::nullopt;
  }
  return message;
}

}  // namespace rutile::kv
