#pragma once

#include <cstdint>

#include "base/random.h"
#include "base/time.h"

namespace rutile::sim {

// Returns a uniform duration in [0, max].
inline Duration RandomDelay(Random& random, Duration max) {
  return Duration(
      static_cast<Duration::rep>(random.Below(static_cast<std::uint64_t>(max.count()) + 1)));
}

}  // namespace rutile::sim
