#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "placement/state.h"

namespace rutile::schedule {

// The items of PD's schedule configuration that limit the Planner. Zero stops the activity.
struct ScheduleLimits {
  // TemporaryLimits has the other names. This item cannot have a TTL, because clients set those,
  // and only an administrator may hold up repairs.
  static constexpr std::string_view kReplicaLimit = "replica-schedule-limit";

  // Returns the limits in force. One with a TTL hides the permanent one.
  static ScheduleLimits Of(const placement::State& state, std::uint64_t now_ms);

  // leader-schedule-limit: the leaders that balancing moves off one store in one pass. It is scaled
  // up if stores have many regions.
  std::uint64_t transfers = 4;
  // region-schedule-limit: the replica moves in progress at which balancing starts no more.
  std::uint64_t moves = 65536;
  // replica-schedule-limit: the same for repairs, which are counted separately.
  std::uint64_t repairs = 65536;
  // merge-schedule-limit: the merges of one pass. Concurrent merges share a flush, and all their
  // source regions are unavailable meanwhile.
  std::uint64_t merges = 256;
  // max-merge-region-size: the largest size of the smaller one of two regions that merge. Without
  // it, that is a fifth of the split size.
  std::optional<std::uint64_t> merge_mib = {};
};

}  // namespace rutile::schedule
