#include "transfer/copy/follow/follow_status.h"

#include <algorithm>

namespace rutile::copy {

FollowStatus FollowStatusOf(const State& state, std::uint64_t now_ms) {
  const FollowState& follow = *state.follow;
  const Position& position = follow.position;
  const std::uint64_t age_ms = now_ms - std::min(now_ms, follow.updated_at_ms);
  FollowStatus status{.age = Milliseconds(static_cast<std::int64_t>(age_ms))};
  if (!state.segments.empty()) return status;
  status.phase =
      follow.is_stopped ? FollowStatus::Phase::kStopped : FollowStatus::Phase::kFollowing;
  if (position.checkpoint == 0) return status;
  status.timestamp = position.checkpoint;
  if (position.pending > position.checkpoint) status.pending = position.pending;
  status.is_consistent = position.checkpoint >= position.consistent_from;
  status.lag = Milliseconds(static_cast<std::int64_t>(follow.lag_ms)) + status.age;
  return status;
}

}  // namespace rutile::copy
