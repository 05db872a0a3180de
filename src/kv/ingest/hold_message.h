#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kv/ingest/ingest_files.h"

namespace rutile::kv {

// Names a staged import, and says what it must contain.
struct ImportRef {
  std::string id = {};
  std::uint64_t digest = 0;

  friend bool operator==(const ImportRef&, const ImportRef&) = default;
};

// A datagram between a leader that is about to ingest imports and a store with a replica of its
// region. See SstIngester and docs/internals/formats/ingestion.md.
struct HoldMessage {
  static constexpr std::uint8_t kChannel = 8;

  enum class Kind : std::uint8_t {
    // The leader sends these two.
    kHold = 1,     // Asks the store to hold `imports`, or to keep holding them.
    kRelease = 2,  // Says that no entry of this ingestion will ever take effect.
    // These three are replies to kHold.
    kHeld = 3,
    kBusy = 4,     // The store cannot ingest now, but the imports stay staged.
    kRefused = 5,  // The client has to send the imports again.
    // The leader says that the client has no more use for these staged imports. The token and the
    // digests are zero.
    kDiscard = 6,
  };
  Kind kind = Kind::kHold;
  IngestionId ingestion = {};
  std::string reason = {};  // Explains kBusy and kRefused.
  std::vector<ImportRef> imports = {};

  friend bool operator==(const HoldMessage&, const HoldMessage&) = default;
};

std::string EncodeHoldMessage(const HoldMessage& message);
// Returns nullopt if the message is malformed or of an unknown kind.
std::optional<HoldMessage> DecodeHoldMessage(std::string_view bytes);

}  // namespace rutile::kv
