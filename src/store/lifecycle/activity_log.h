#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"

namespace rutile::store {

// Records which replicas have been active, so that a poll can skip those that hibernate.
//
// Every read begins a new period, and the log keeps the last period in which each region was
// active. A reader needs only a cursor, and a replica takes the mutex once per period. Like a
// tombstone, a region's entry outlives its replica.
//
// Thread-safe. No other lock is taken while its mutex is held.
class ActivityLog {
 public:
  // Returns the period in which the activity was recorded, which is never zero.
  std::uint64_t Record(RegionId region);
  // Like Record(), but does nothing if `*recorded_in`, which it updates, is the current period.
  void RecordOnce(RegionId region, std::uint64_t* recorded_in) {
    if (*recorded_in != period_.load()) *recorded_in = Record(region);
  }
  // Returns the regions recorded since the call that set `*cursor`, or all of them if it is zero.
  std::vector<RegionId> ListSince(std::uint64_t* cursor);

 private:
  Mutex mutex_;
  std::atomic<std::uint64_t> period_ = 1;  // Written only under `mutex_`.
  // Invariant: these two hold the same pairs.
  std::map<RegionId, std::uint64_t> periods_ GUARDED_BY(mutex_);
  std::set<std::pair<std::uint64_t, RegionId>> by_period_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
