#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>

#include "base/ids.h"
#include "base/status.h"
#include "kv/consistency/shared_data.h"

namespace rutile::kv {

// The channel of the datagrams below (store::Datagram).
inline constexpr std::uint8_t kComparisonChannel = 5;

// How DataHasher does it. Who does it another way gives no answer.
inline constexpr std::uint64_t kDataHashMethod = 1;

// The leader's store asks `peer`: what do you have behind `from`, when all is applied up to `at`?
// The answer has the same number.
struct SliceQuery {
  RegionId region = {};
  PeerId peer = {};
  std::uint64_t number = 0;
  Index at = {};
  DataPosition from = {};
  std::uint64_t slice_bytes = 0;
  Index agreed = {};  // Where this was applied, all replicas had the same.
  std::uint64_t method = kDataHashMethod;
};
struct SliceReply {
  RegionId region = {};
  PeerId peer = {};
  std::uint64_t number = 0;
  Index at = {};
  DataHash found = {};
  // Since all had the same it has got its data from another replica: it is no second witness.
  bool is_copy = false;
};
// Most replicas agreed at `at`, and `peer` had something else.
struct SliceVerdict {
  RegionId region = {};
  PeerId peer = {};
  Index at = {};
};
using ComparisonMessage = std::variant<SliceQuery, SliceReply, SliceVerdict>;

// docs/formats/peer-message.md.
std::string Encode(const ComparisonMessage& message);
Result<ComparisonMessage> DecodeComparisonMessage(std::string_view bytes);

}  // namespace rutile::kv
