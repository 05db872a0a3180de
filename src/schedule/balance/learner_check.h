#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "codec/fields.h"

namespace rutile::schedule {

// The placement leader's query whether a new learner has its data, or the confirmation from the
// learner's store. It shares the channel of OperatorStep, and may be lost or duplicated.
struct LearnerCheck {
  static constexpr std::uint8_t kFormat = 3;

  RegionId region = {};
  PeerId peer = {};
  StoreId reply_to = {};  // It is zero in a confirmation.

  friend bool operator==(const LearnerCheck&, const LearnerCheck&) = default;
};

inline std::string Encode(const LearnerCheck& check) {
  return codec::EncodeTagged(LearnerCheck::kFormat, check.region, check.peer, check.reply_to);
}

inline std::optional<LearnerCheck> DecodeLearnerCheck(std::string_view bytes) {
  LearnerCheck check;
  if (!codec::DecodeTagged(bytes, LearnerCheck::kFormat, check.region, check.peer, check.reply_to))
    return std::nullopt;
  return check;
}

}  // namespace rutile::schedule
