#pragma once

#include <cstdint>
#include <optional>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "placement/cluster/store_heartbeat.h"
#include "placement/tso/cluster_clock.h"
#include "placement/tso/wall_clocks.h"

namespace rutile::placement {

// Keeps this node's ClusterClock in step with the cluster.
//
// Store heartbeats carry each node's wall clock, and the leader's also carry the cluster time.
// Followers adopt the leader's time, and the leader slews toward the median of the wall clocks. The
// persisted timestamp bound keeps the time from jumping back after a restart or an election.
//
// Thread-safe.
class ClockSync {
 public:
  // `clock` must outlive the object.
  explicit ClockSync(ClusterClock& clock) : clock_(clock) {}

  // These advance the clock to the earliest time at which `bound_ms`, the persisted timestamp
  // bound, can have been written.
  void OnRestart(std::uint64_t bound_ms);
  void OnElected(std::uint64_t bound_ms);

  // Records the times in a store heartbeat that arrived at `now`.
  void OnHeartbeat(const StoreHeartbeat& heartbeat, bool is_own, Instant now);

  // Moves the clock one small step toward the wall clocks. The leader calls it for each heartbeat.
  void Slew();

  // Returns how far the wall clock of `store` is ahead of the others (negative if it is behind), or
  // nullopt if it is within the tolerance.
  std::optional<Duration> SkewOf(StoreId store, Instant now) const;

 private:
  void AdvanceToBound(std::uint64_t bound_ms, std::uint64_t max_lead_ms) REQUIRES(mutex_);

  ClusterClock& clock_;

  // Also serializes the adjustments of `clock_`.
  mutable Mutex mutex_;
  WallClocks wall_clocks_ GUARDED_BY(mutex_);
  // The highest term in which a leader has sent its time. Times of lower terms are ignored.
  Term leader_term_ GUARDED_BY(mutex_) = {};
  // True once this process has adopted a leader's time or has been the leader itself.
  bool is_synchronized_ GUARDED_BY(mutex_) = false;
};

}  // namespace rutile::placement
