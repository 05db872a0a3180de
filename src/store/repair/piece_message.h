#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>

#include "base/ids.h"
#include "store/apply/state_machine.h"
#include "store/peer_message.h"

// The messages with which a replica gets a lost range from its peers, one piece at a time. Their
// format is described in docs/internals/formats/peer-message.md.
namespace rutile::store {

// Asks for the beginning of `range`.
struct PieceQuery {
  std::uint64_t number = 0;
  RegionId region = {};
  Index min_applied = {};
  DataRange range = {};
  bool wants_records = false;  // Otherwise the peer only checks that it can read them.
};

struct PieceReply {
  std::uint64_t number = 0;
  Index applied = {};    // If it is below the query's minimum, the peer may be asked again.
  std::string end = {};  // The piece ends before this key. It is empty if the peer has none.
  std::map<std::string, std::string> records = {};
};

using PieceMessage = std::variant<PieceQuery, PieceReply>;

Datagram ToDatagram(const PieceMessage& message);
// Returns nothing if `datagram` is another message or malformed.
std::optional<PieceMessage> PieceMessageOf(const Datagram& datagram);

}  // namespace rutile::store
