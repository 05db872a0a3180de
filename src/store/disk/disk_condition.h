#pragma once

#include <cstdint>
#include <string_view>

namespace rutile::store {

// The state of a store's disk, from best to worst. A store whose disk is not healthy gives up its
// leaders, receives no replicas and takes part in no merges. The numbers are sent between nodes.
enum class DiskCondition : std::uint8_t {
  kHealthy = 0,
  kAlmostFull = 1,  // See DiskGuard::Level.
  kFull = 2,
  kExhausted = 3,  // The disk is short of space, and the log or the engine is blocked.
  kStalled = 4,    // The disk has space, but the log or the engine is blocked.
};

// Returns whether the store cannot be relied on to persist or apply anything.
inline bool IsBlocked(DiskCondition condition) { return condition >= DiskCondition::kExhausted; }

// Returns whether a store that must give up a leader may transfer it to `target`. A worse target
// would transfer it straight back.
inline bool CanTakeLeadership(DiskCondition target, DiskCondition source) {
  return !IsBlocked(target) && target <= source;
}

// Returns "healthy", "almost full", "full" or "stalled".
inline std::string_view ToString(DiskCondition condition) {
  switch (condition) {
    case DiskCondition::kHealthy: return "healthy";
    case DiskCondition::kAlmostFull: return "almost full";
    case DiskCondition::kFull:
    case DiskCondition::kExhausted: return "full";
    case DiskCondition::kStalled: break;
  }
  return "stalled";
}

}  // namespace rutile::store
