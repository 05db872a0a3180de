#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "codec/memcomparable.h"

namespace rutile::codec {

// With API V1, a region boundary may be a raw key, which transactional clients cannot decode. They
// get such a region with rounded boundaries, and under an alias of its id. See
// docs/internals/decisions/0007-rounded-boundaries.md.

// Returns whether `key` is exactly one memcomparable string.
inline bool IsEncodedKey(std::string_view key) {
  return DecodeMemcomparable(&key).has_value() && key.empty();
}

// Returns whether a boundary is neither open nor an encoded key.
inline bool IsRawBoundary(std::string_view boundary) {
  return !boundary.empty() && !IsEncodedKey(boundary);
}

// Returns the first encoded key at or after `boundary`, which divides the transactional keys in the
// same way. An open boundary stays open.
inline std::string RoundUpBoundary(std::string_view boundary) {
  return boundary.empty() ? "" : EncodeMemcomparable(MemcomparableLowerBound(boundary));
}

// An alias is a region's id with this bit set. It is still exact as a number in JSON.
inline constexpr std::uint64_t kRegionAliasBit = std::uint64_t{1} << 52;

inline bool IsRegionAlias(std::uint64_t id) { return (id & kRegionAliasBit) != 0; }
// Returns the region that a client names by its id or its alias.
inline RegionId ResolveRegionAlias(std::uint64_t id) { return RegionId(id & ~kRegionAliasBit); }

// Rutile's own clients understand raw boundaries, and say so with this `caller_id` in their
// lookups.
inline constexpr char kExactBoundariesCaller[] = "rutile";

}  // namespace rutile::codec
