#pragma once

#include <atomic>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "placement/placement.h"
#include "store/disk/disk_condition.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::schedule {

// The other stores whose disks are not healthy, according to their heartbeats. Thread-safe.
class PeerDisks {
 public:
  // `self` is left out: a node knows its own disk without the delay of a heartbeat.
  void Update(const std::vector<placement::StoreStatus>& stores, StoreId self);

  // Returns whether no replica of `region` is on such a store.
  bool AreHealthy(const store::Region& region) const;

  // Returns an error if the voters of `region` that have space for a write are not a majority.
  //
  // Leaders move to the stores that have space. If they kept accepting writes there, they would use
  // up the reserve of the others, and without a quorum not even a deletion could commit.
  std::optional<store::DiskFull> CheckQuorumSpace(const store::Region& region,
                                                  bool uses_reserve) const;

 private:
  struct Disk {
    std::string node = {};
    store::DiskCondition condition = store::DiskCondition::kHealthy;
  };

  // This keeps the lock off the write path while all disks are healthy.
  std::atomic<bool> has_unhealthy_ = false;
  mutable Mutex mutex_;
  std::map<StoreId, Disk> unhealthy_ GUARDED_BY(mutex_);
};

}  // namespace rutile::schedule
