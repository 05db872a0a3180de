#pragma once

#include <cstdint>
#include <optional>

#include "store/peer_message.h"

namespace rutile::store {

// Tells a follower that every member has the entries up to `index`, so that it need not keep them
// for the time when it leads. It is only a hint, which earlier releases ignore.
struct LogRelease {
  static constexpr std::uint8_t kChannel = 14;

  // Returns nothing if `datagram` is another message or malformed.
  static std::optional<LogRelease> From(const Datagram& datagram);
  Datagram ToDatagram() const;

  RegionId region = {};
  Index index = {};
};

}  // namespace rutile::store
