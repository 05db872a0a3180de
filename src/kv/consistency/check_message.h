#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "kv/consistency/shared_data.h"

namespace rutile::kv {

// The store::Datagram channel of consistency check messages.
inline constexpr std::uint8_t kConsistencyCheckChannel = 5;

// The version of DataHasher's algorithm. A store with another version does not reply.
inline constexpr std::uint64_t kDataHashMethod = 1;
// The same algorithm, but the reply also lists the slice's records.
inline constexpr std::uint64_t kRecordListMethod = 2;

// The leader's request to `peer` for the hash of the slice that starts at `from`, computed when the
// peer has applied exactly index `at`. The reply carries the same `number`.
struct SliceQuery {
  RegionId region = {};
  PeerId peer = {};
  std::uint64_t number = 0;
  Index at = {};
  DataPosition from = {};
  std::uint64_t slice_bytes = 0;
  Index agreed = {};  // The applied index at which all replicas last matched.
  std::uint64_t method = kDataHashMethod;
};
// A replica's response to a SliceQuery.
struct SliceReply {
  RegionId region = {};
  PeerId peer = {};
  std::uint64_t number = 0;
  Index at = {};
  DataHash found = {};
  // Whether the replica has installed a snapshot since all replicas last matched. Its data is then
  // a copy of another replica's, so it does not count as an independent witness.
  bool is_copy = false;
  std::vector<ListedRecord> records = {};  // Only for kRecordListMethod.
};
// Notifies `peer` that its data differed from the majority's at applied index `at`.
struct SliceVerdict {
  RegionId region = {};
  PeerId peer = {};
  Index at = {};
};
// Tells a replica what the check has found, so that the next leader knows it too. The fields are
// those of store::CheckRecord.
struct CheckOutcome {
  RegionId region = {};
  Index differed = {};
  Index agreed = {};
};

// The order of the alternatives is part of the encoding.
using ConsistencyCheckMessage = std::variant<SliceQuery, SliceReply, SliceVerdict, CheckOutcome>;

// The format is described in docs/internals/formats/peer-message.md.
std::string Encode(const ConsistencyCheckMessage& message);
Result<ConsistencyCheckMessage> DecodeConsistencyCheckMessage(std::string_view bytes);

}  // namespace rutile::kv
