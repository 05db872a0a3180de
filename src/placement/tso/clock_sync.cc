#include "placement/tso/clock_sync.h"

#include <algorithm>
#include <utility>

#include "placement/tso/timestamp_oracle.h"

namespace rutile::placement {
namespace {

// Each leader starts at its predecessor's bound, so after several elections in quick succession the
// bound is more than one window ahead of the time. A synchronized clock allows for that.
constexpr std::uint64_t kMaxBoundLeadMs = 10 * TimestampOracle::kWindowMs;

}  // namespace

void ClockSync::OnRestart(std::uint64_t bound_ms) {
  MutexLock lock(mutex_);
  AdvanceToBound(bound_ms, TimestampOracle::kWindowMs);
}

void ClockSync::OnElected(std::uint64_t bound_ms) {
  MutexLock lock(mutex_);
  const bool was_synchronized = std::exchange(is_synchronized_, true);
  AdvanceToBound(bound_ms, was_synchronized ? kMaxBoundLeadMs : TimestampOracle::kWindowMs);
}

void ClockSync::AdvanceToBound(std::uint64_t bound_ms, std::uint64_t max_lead_ms) {
  clock_.AdvanceTo(bound_ms - std::min(bound_ms, max_lead_ms));
}

void ClockSync::OnHeartbeat(const StoreHeartbeat& heartbeat, bool is_own, Instant now) {
  MutexLock lock(mutex_);
  wall_clocks_.Record(heartbeat.store, heartbeat.wall_ms, now);
  // A deposed leader may not have noticed yet that it was deposed.
  if (!heartbeat.leader_time || heartbeat.leader_time->term < leader_term_) return;
  leader_term_ = heartbeat.leader_time->term;
  if (is_own) return;
  is_synchronized_ = true;
  clock_.Follow(heartbeat.leader_time->ms);
}

void ClockSync::Slew() {
  MutexLock lock(mutex_);
  if (const auto wall_ms = wall_clocks_.MedianTime(clock_.Now())) clock_.SlewToward(*wall_ms);
}

std::optional<Duration> ClockSync::SkewOf(StoreId store, Instant now) const {
  MutexLock lock(mutex_);
  const std::optional<std::int64_t> skew_ms = wall_clocks_.SkewMs(store, now);
  if (!skew_ms) return std::nullopt;
  return Milliseconds(*skew_ms);
}

}  // namespace rutile::placement
