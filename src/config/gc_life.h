#pragma once

#include <algorithm>
#include <cstdint>

#include "base/time.h"

namespace rutile::server {

// The upper bound of the GC interval and life time: 30 days. A larger value has the wrong unit.
inline constexpr std::int64_t kMaxGcMillis = std::int64_t{30} * 24 * 3600 * 1000;

// Returns how long clients can see a new safe point before stores act on it. client-go polls every
// ten seconds and trusts an answer for ninety. A life time of a few seconds shortens the delay.
inline Duration GcSafePointDelay(Duration life) { return std::min(Seconds(100), 2 * life); }

}  // namespace rutile::server
