#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/region/region.h"

namespace rutile::schedule {

// What stores say to each other of a frozen region; docs/formats/peer-message.md.
struct MergeMessage {
  static constexpr std::uint8_t kChannel = 7;

  enum class Kind : std::uint8_t {
    kAsk = 1,
    kNotReady = 2,  // The two answers.
    kReady = 3,
    kAbsorb = 4,  // Whoever leads the target proposes these two.
    kTouch = 5,
  };
  Kind kind = Kind::kAsk;
  store::Region source = {};  // Frozen.
  store::Region target = {};  // In an answer: what its sender knows.

  friend bool operator==(const MergeMessage&, const MergeMessage&) = default;
};

std::string Encode(const MergeMessage& message);
std::optional<MergeMessage> DecodeMergeMessage(std::string_view bytes);

}  // namespace rutile::schedule
