#pragma once

#include <cstdint>
#include <optional>

#include "base/time.h"
#include "transfer/copy/state.h"

namespace rutile::copy {

// What an operator needs to know about a copy that follows its source.
struct FollowStatus {
  enum class Phase : std::uint8_t { kCopying, kFollowing, kStopped };
  Phase phase = Phase::kCopying;
  // The destination has all changes up to this timestamp. It is zero during the initial copy, and
  // for raw keys without history.
  std::uint64_t timestamp = 0;
  // If this is not zero, a write that reaches this timestamp may have been applied as well.
  std::uint64_t pending = 0;
  // The destination equals the source as of `timestamp`, or a later one up to `pending`.
  bool is_consistent = false;
  std::optional<Duration> lag = {};  // The age of `timestamp`.
  Duration age = {};                 // The time since the copy last updated its state.
};

// Describes `state` at the local Unix time `now_ms`. REQUIRES: `state.follow` is set.
FollowStatus FollowStatusOf(const State& state, std::uint64_t now_ms);

}  // namespace rutile::copy
