#pragma once

#include "placement/state.h"

namespace rutile::placement {

// This setting exists while a negative `gc.ratio-threshold` pauses GC. A
// point-in-time restore needs the pause, because it writes old versions in any order. If GC removed
// a deletion before the older put had arrived, the row would come back.
inline constexpr char kGcPauseSetting[] = "gc-pause";

inline bool IsGcPaused(const State& state) {
  return state.settings->values.contains(kGcPauseSetting);
}

}  // namespace rutile::placement
