#include "transfer/copy/expiry.h"

#include <algorithm>

namespace rutile::copy {
namespace {

// Longer TTLs, of more than a century, would overflow an Instant. They all count as equal.
constexpr std::uint64_t kMaxComparedSeconds = std::uint64_t{1} << 32;

Duration LengthOf(const Ttl& ttl) {
  return Seconds(static_cast<std::int64_t>(std::min(ttl.seconds, kMaxComparedSeconds)));
}
Instant EarliestExpiry(const Ttl& ttl) { return ttl.asked + LengthOf(ttl) - Seconds(1); }
Instant LatestExpiry(const Ttl& ttl) { return ttl.answered + LengthOf(ttl); }

}  // namespace

bool HaveSameExpiry(const Ttl& a, const Ttl& b) {
  if (a.seconds == 0 || b.seconds == 0) return a.seconds == b.seconds;
  if (std::min(a.seconds, b.seconds) >= kMaxComparedSeconds) return true;
  return EarliestExpiry(a) <= LatestExpiry(b) + kExpiryTolerance &&
         EarliestExpiry(b) <= LatestExpiry(a) + kExpiryTolerance;
}

bool IsExpiring(const Ttl& ttl, Instant now) {
  return ttl.seconds != 0 && EarliestExpiry(ttl) <= now + kExpiryTolerance;
}

std::uint64_t RemainingSeconds(const Ttl& ttl, Instant now) {
  if (ttl.seconds == 0) return 0;
  const auto elapsed = static_cast<std::uint64_t>(ToMilliseconds(now - ttl.answered) / 1000);
  return ttl.seconds > elapsed ? ttl.seconds - elapsed : 1;
}

}  // namespace rutile::copy
