#pragma once

#include <cstdint>
#include <string_view>

#include "base/time.h"
#include "store/disk/disk_condition.h"

namespace rutile::store {

// Computes a replica's Raft election priority from the health of its store.
//
// The Raft core moves leadership to the voter with the highest priority, without help from
// placement. If all stores are equally unhealthy, the leader stays. From lowest to highest:
//
//   damaged data < an unhealthy disk, worst first < a slow log < the configured priority
//
// A leader with a slow log commits through its followers' disks, so the region stalls when the next
// of those fails. Damage and disk trouble rank lower still because they last, whereas a group may
// hibernate before a slow log is trusted again.
//
// Not thread-safe: owned by Replica and used on its executor.
class ElectionPriority {
 public:
  // Both return true if the state has changed, in which case the core must be given the new
  // Value(). The log counts as slow from a `wait` of at least `limit` until it has been fast for a
  // while.
  bool ObserveLogWait(Instant now, Duration wait, Duration limit);
  bool ObserveDisk(DiskCondition condition);

  // Returns whether observing `condition` could move leadership: away from a leader whose disk got
  // worse, or to a follower whose disk got better. Only that justifies waking a group.
  bool CouldMoveLeadership(DiskCondition condition, bool is_leader) const {
    return is_leader ? condition > disk_ : condition < disk_;
  }
  // Returns the priority for the Raft core. It is `configured` if the store is healthy.
  std::int32_t Value(std::int32_t configured, bool is_damaged) const;
  // Returns whether a peer that reports `priority` has damaged data.
  static bool MeansDamaged(std::int32_t priority);
  // Returns what lowers the priority, such as "slow disk", or an empty string.
  std::string_view Ailment(bool is_damaged) const;
  bool is_log_slow() const { return is_log_slow_; }

 private:
  Instant log_slow_until_ = {};
  // These are the last observations, which the core's priority reflects.
  bool is_log_slow_ = false;
  DiskCondition disk_ = DiskCondition::kHealthy;
};

}  // namespace rutile::store
