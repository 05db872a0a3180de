#pragma once

#include <cstdint>

#include "base/time.h"
#include "transfer/copy/side.h"

// Arithmetic on TTLs. Stores report and accept only whole seconds from now, so a copied key expires
// at nearly, but not exactly, the same time as its original.
namespace rutile::copy {

// The error that rounding on both sides and the latency of a write may add up to.
inline constexpr Duration kExpiryTolerance = Seconds(3);

// Returns whether two keys expire at the same time, within the tolerance, or both never do.
bool HaveSameExpiry(const Ttl& a, const Ttl& b);
// Returns whether the key's counterpart on the other side may already have expired at `now`.
bool IsExpiring(const Ttl& ttl, Instant now);
// Returns the TTL to write at `now`. It is zero only for a key that never expires.
std::uint64_t RemainingSeconds(const Ttl& ttl, Instant now);

}  // namespace rutile::copy
