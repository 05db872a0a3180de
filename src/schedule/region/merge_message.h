#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/region/region.h"

namespace rutile::schedule {

// A message between stores about a prepared merge. docs/internals/formats/peer-message.md gives the
// encoding.
struct MergeMessage {
  static constexpr std::uint8_t kChannel = 7;

  enum class Kind : std::uint8_t {
    kQueryReady = 1,  // Asks whether the store is ready to apply the commit.
    kNotReady = 2,    // This and kReady are the responses.
    kReady = 3,
    kProposeCommit = 4,     // Asks the target's leader to commit the merge.
    kProposeBumpEpoch = 5,  // Asks the target's leader to raise its epoch, which aborts the merge.
  };
  Kind kind = Kind::kQueryReady;
  store::Region source = {};  // It always has a pending merge.
  store::Region target = {};  // In a response, the latest descriptor that the sender knows.

  friend bool operator==(const MergeMessage&, const MergeMessage&) = default;
};

std::string Encode(const MergeMessage& message);
std::optional<MergeMessage> DecodeMergeMessage(std::string_view bytes);

}  // namespace rutile::schedule
