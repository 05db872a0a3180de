#include "placement/tso/clock_sync.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace rutile::placement {
namespace {

// Neither network delay nor an ordinary skew explains a larger difference between two times.
constexpr std::int64_t kFarMs = 10'000;

}  // namespace

void ClockSync::SetCluster(std::vector<StoreId> nodes, bool is_held) {
  MutexLock lock(mutex_);
  nodes_ = std::move(nodes);
  is_held_ = is_held;
  // A wrong time has been stepped back by then, and the cluster must not wait for a majority
  // forever.
  constexpr int kMaxUntrustedTicks = 10 + ClusterClock::kStepBackDelayMs / 1000;
  const Instant now = clock_.Now();
  if (now > trusted_until_.load() && ++untrusted_ticks_ <= kMaxUntrustedTicks) {
    const std::optional<MajorityTime> majority = wall_clocks_.Read(nodes_, now).Majority();
    if (!majority || majority->Excess(clock_.WallMillis()) > kFarMs) return;
  }
  untrusted_ticks_ = 0;
  trusted_until_ = nodes_.size() > 1 ? now + Seconds(20) : Instant::max();
}

void ClockSync::OnHeartbeat(const StoreHeartbeat& heartbeat, bool is_own, Instant now) {
  MutexLock lock(mutex_);
  wall_clocks_.Record(heartbeat.store, heartbeat.wall_ms, now);
  // A deposed leader may not have noticed yet that it was deposed.
  if (heartbeat.leader_time && heartbeat.leader_time->term >= leader_term_) {
    leader_term_ = heartbeat.leader_time->term;
    if (!is_own) FollowLeader(heartbeat, now);
  }
  if (is_established_) return;
  if (heartbeat.cluster_ms != 0) return Adopt(heartbeat.cluster_ms);
  if (nodes_.size() < 2 || is_held_) return;
  const std::optional<MajorityTime> majority = wall_clocks_.Read(nodes_, now).Majority();
  if (majority && majority->IsPrecise()) clock_.Set(majority->earliest_ms);
}

void ClockSync::FollowLeader(const StoreHeartbeat& heartbeat, Instant now) {
  const std::uint64_t ms = heartbeat.leader_time->ms;
  const std::optional<MajorityTime> majority = wall_clocks_.Read(nodes_, now).Majority();
  const bool is_confirmed =
      majority && ms <= majority->earliest_ms + kFarMs && majority->latest_ms <= ms + kFarMs;
  // A leader of an earlier release may have taken the time from its own clock alone.
  if (heartbeat.cluster_ms == 0 && !is_confirmed) return;
  // The leader has stepped back to the majority's time, so this is not just a delayed heartbeat.
  const bool has_stepped_back = is_confirmed &&
                                majority->Excess(clock_.WallMillis()) > 2 * kFarMs &&
                                clock_.WallMillis() > clock_.MachineWallMillis() + kFarMs;
  // The heartbeats that were queued during a suspend have all arrived after this many ticks.
  constexpr int kTicksToDrain = 3;
  const bool has_overslept = is_confirmed && untrusted_ticks_ >= kTicksToDrain &&
                             majority->Excess(clock_.WallMillis()) > kFarMs;
  if (!is_established_ || has_stepped_back || has_overslept) return Adopt(ms);
  clock_.Follow(ms);
}

void ClockSync::Adopt(std::uint64_t ms) {
  clock_.Set(ms);
  is_established_ = true;
}

ClockReadings ClockSync::Read() const {
  MutexLock lock(mutex_);
  return wall_clocks_.Read(nodes_, clock_.Now());
}

bool ClockSync::Establish(std::uint64_t ms) {
  MutexLock lock(mutex_);
  if (is_established_) return false;
  Adopt(ms);
  return true;
}

void ClockSync::StepTo(std::uint64_t ms) {
  MutexLock lock(mutex_);
  Adopt(ms);
}

void ClockSync::SlewToward(std::uint64_t ms) {
  MutexLock lock(mutex_);
  clock_.SlewToward(ms);
}

std::optional<Duration> ClockSync::SkewOf(StoreId store, Instant now) const {
  MutexLock lock(mutex_);
  const std::optional<std::int64_t> skew_ms = wall_clocks_.SkewMs(store, now);
  if (!skew_ms) return std::nullopt;
  // If the clocks are split, the time that a majority confirmed earlier tells which have jumped.
  const auto fits_cluster_time = [&](const ClockReadings& readings) {
    const std::optional<MajorityTime> time = readings.Majority();
    return time && std::abs(time->Excess(clock_.WallMillis())) <= WallClocks::kMaxSkewMs / 2;
  };
  if (is_established_ && !is_held_ && fits_cluster_time(wall_clocks_.Read(nodes_, now)) &&
      fits_cluster_time(wall_clocks_.Read({store}, now))) {
    return std::nullopt;
  }
  constexpr std::int64_t kMaxMs = Duration::max() / Milliseconds(1);
  return Milliseconds(std::clamp(*skew_ms, -kMaxMs, kMaxMs));
}

}  // namespace rutile::placement
