#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "base/time.h"

namespace rutile::cmd {

// The longest time that the flags of collection take: 30 days. Longer ones are mistakes of units.
inline constexpr std::int64_t kMostGcMillis = std::int64_t{30} * 24 * 3600 * 1000;

// For how long versions live where nothing else is said: three hours. That is what applications
// expect that come with a collector of their own, as JuiceFS does, and what a dump of one may take
// that reads everything at one timestamp and tells nobody.
inline constexpr std::int64_t kUsualGcLifeMillis = std::int64_t{3} * 3600 * 1000;

// For how long clients can see a new safe point before stores go by it. client-go looks every ten
// seconds, and does not go by what it saw more than ninety seconds ago. Where versions live for
// seconds only nobody waits for so long.
Duration GcNotice(Duration life);

// OK when versions may be said to live for so long. `flag` is named in the message.
Status CheckGcLife(const std::string& flag, std::int64_t life_ms);

}  // namespace rutile::cmd
