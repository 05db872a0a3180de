#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "placement/cluster/store_heartbeat.h"
#include "placement/tso/cluster_clock.h"
#include "placement/tso/wall_clocks.h"

namespace rutile::placement {

// Keeps this node's ClusterClock in step with the cluster.
//
// Store heartbeats carry each node's wall clock and its copy of the cluster time. A starting node
// takes the time from the first node that has it, and then follows the placement leader. If all
// nodes are starting, the leader's Timekeeper establishes the time. Until then, a node uses the
// time on which a majority of the wall clocks agrees, if there is one, but does not pass it on.
//
// Thread-safe.
class ClockSync {
 public:
  // `clock` must outlive the object.
  explicit ClockSync(ClusterClock& clock) : clock_(clock) {}

  // Sets the nodes whose clocks count, and codec::ClockErrors::is_held. It is called every second.
  void SetCluster(std::vector<StoreId> nodes, bool is_held);

  // Records the times in a store heartbeat that arrived at `now`. Until the time is established,
  // the caller must leave out heartbeats that may have been delayed.
  void OnHeartbeat(const StoreHeartbeat& heartbeat, bool is_own, Instant now);

  ClockReadings Read() const;
  bool is_established() const { return is_established_; }
  // Returns whether the time may be announced and used for timestamps. A machine that resumes from
  // a suspend may misjudge how long it slept, so its time then needs the majority's confirmation
  // again.
  bool IsTrusted() const { return is_established_ && clock_.Now() <= trusted_until_.load(); }

  // The leader adjusts the time with these. Establish() returns false, and does nothing, if the
  // time has arrived from another node first.
  bool Establish(std::uint64_t ms);
  void StepTo(std::uint64_t ms);
  void SlewToward(std::uint64_t ms);

  // Returns how far the wall clock of `store` is ahead of the others (negative if it is behind), or
  // nullopt if it is within the tolerance.
  std::optional<Duration> SkewOf(StoreId store, Instant now) const;

 private:
  void FollowLeader(const StoreHeartbeat& heartbeat, Instant now) REQUIRES(mutex_);
  void Adopt(std::uint64_t ms) REQUIRES(mutex_);

  ClusterClock& clock_;

  // Also serializes the adjustments of `clock_`.
  mutable Mutex mutex_;
  WallClocks wall_clocks_ GUARDED_BY(mutex_);
  // The highest term in which a leader has sent its time. Times of lower terms are ignored.
  Term leader_term_ GUARDED_BY(mutex_) = {};
  std::vector<StoreId> nodes_ GUARDED_BY(mutex_);
  bool is_held_ GUARDED_BY(mutex_) = false;
  // True once the clock has a time that goes back to a placement leader's decision.
  std::atomic<bool> is_established_ = false;
  std::atomic<Instant> trusted_until_ = Instant::max();
  int untrusted_ticks_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::placement
