#pragma once

#include <atomic>
#include <cstdint>
#include <limits>

#include "base/time.h"
#include "env/env.h"

namespace rutile::placement {

// This node's copy of the cluster time, which is the basis for timestamps, TTLs and leases.
//
// It is a monotonic clock plus an offset, so neither a jump of the wall clock nor a change of
// leader affects it. It shows the machine's wall clock until the first Set(), and is unknown so
// long. ClockSync makes all adjustments.
//
// Thread-safe.
class ClusterClock final : public Clock {
 public:
  // These limit one gradual adjustment, of which there is one per second. Slewing forward is no
  // faster than good clocks drift, because a TTL must not expire early. Slewing back is limited to
  // a twentieth of the interval, so that time keeps advancing.
  static constexpr std::int64_t kMaxSlewForwardMs = 1;
  static constexpr std::int64_t kMaxSlewBackMs = 50;
  // A follower adopts a later time of the leader immediately, and slews toward one that is less
  // than kStepThresholdMs earlier. It steps back further only if the leader has seemed that far
  // behind for kStepBackDelayMs, because a delayed heartbeat looks the same as a leader that is
  // behind.
  static constexpr std::int64_t kStepThresholdMs = 1000;
  static constexpr std::int64_t kStepBackDelayMs = 30'000;

  // `machine` must keep counting while the machine is suspended, and must outlive the object.
  explicit ClusterClock(const Clock& machine);

  Instant Now() const override { return machine_.Now(); }
  // Returns the cluster time in milliseconds since the Unix epoch.
  std::uint64_t WallMillis() const override;
  bool IsWallTimeKnown() const override { return is_known_.load(std::memory_order_acquire); }
  std::uint64_t MachineWallMillis() const { return machine_.WallMillis(); }

  // Steps the clock to `ms`, in either direction.
  void Set(std::uint64_t ms);
  // Adjusts the clock to `leader_ms`, the time in a heartbeat that has just arrived from the
  // placement leader.
  void Follow(std::uint64_t leader_ms);
  // Moves the clock one small step toward `wall_ms`. The leader calls it once a second.
  void SlewToward(std::uint64_t wall_ms);

 private:
  std::int64_t Elapsed() const;
  // Returns how far `ms` is ahead of WallMillis().
  std::int64_t Ahead(std::uint64_t ms) const;

  static constexpr std::int64_t kNotBehind = std::numeric_limits<std::int64_t>::max();

  const Clock& machine_;
  // The cluster time minus the monotonic time.
  std::atomic<std::int64_t> offset_ms_;
  // The Elapsed() time since which the leader has seemed to be behind by at least kStepThresholdMs,
  // or kNotBehind.
  std::atomic<std::int64_t> behind_since_ms_ = kNotBehind;
  std::atomic<bool> is_known_ = false;
};

}  // namespace rutile::placement
