#include "placement/tso/cluster_clock.h"

#include <algorithm>

namespace rutile::placement {

ClusterClock::ClusterClock(const Clock& machine)
    : machine_(machine), offset_ms_(static_cast<std::int64_t>(machine.WallMillis()) - Elapsed()) {}

std::int64_t ClusterClock::Elapsed() const {
  return ToMilliseconds(machine_.Now().time_since_epoch());
}

std::uint64_t ClusterClock::WallMillis() const {
  const std::int64_t now = Elapsed() + offset_ms_.load(std::memory_order_relaxed);
  return static_cast<std::uint64_t>(std::max<std::int64_t>(now, 0));
}

std::int64_t ClusterClock::Ahead(std::uint64_t ms) const {
  return static_cast<std::int64_t>(ms) - static_cast<std::int64_t>(WallMillis());
}

void ClusterClock::Set(std::uint64_t ms) {
  offset_ms_.store(static_cast<std::int64_t>(ms) - Elapsed(), std::memory_order_relaxed);
  behind_since_ms_.store(kNotBehind, std::memory_order_relaxed);
  is_known_.store(true, std::memory_order_release);
}

void ClusterClock::Follow(std::uint64_t leader_ms) {
  const std::int64_t ahead = Ahead(leader_ms);
  if (ahead > -kStepThresholdMs) {
    behind_since_ms_.store(kNotBehind, std::memory_order_relaxed);
    // A delayed heartbeat makes the leader seem behind, so the backward adjustment is limited.
    offset_ms_.fetch_add(std::max(ahead, -kMaxSlewBackMs), std::memory_order_relaxed);
    return;
  }
  const std::int64_t now = Elapsed();
  const std::int64_t since = std::min(behind_since_ms_.load(std::memory_order_relaxed), now);
  const bool is_confirmed = now - since >= kStepBackDelayMs;
  behind_since_ms_.store(is_confirmed ? kNotBehind : since, std::memory_order_relaxed);
  if (is_confirmed) offset_ms_.fetch_add(ahead, std::memory_order_relaxed);
}

void ClusterClock::SlewToward(std::uint64_t wall_ms) {
  offset_ms_.fetch_add(std::clamp(Ahead(wall_ms), -kMaxSlewBackMs, kMaxSlewForwardMs),
                       std::memory_order_relaxed);
}

}  // namespace rutile::placement
