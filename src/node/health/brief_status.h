#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/task.h"
#include "node/status/node_builder.h"
#include "store/replica/replica_status.h"

namespace rutile::store {
class Store;
}  // namespace rutile::store

namespace rutile::node {

// Collects the replicas of a brief status without visiting the idle ones.
//
// A replica is idle if it was hibernating and needed no attention at its last visit, and the store
// has reported no activity of it since. Idle replicas are kept as running totals.
//
// Thread-safe. It must outlive the collections in progress.
class BriefStatus {
 public:
  using Done = UniqueFunction<void(std::vector<store::ReplicaStatus> visited, ReplicaTotals idle)>;

  // Always visits `region` and placement's replica. `store` must be the same in every call. `done`
  // runs as for store::Store::CollectStatus().
  void Collect(store::Store& store, RegionId region, Done done);

 private:
  void MarkActive(RegionId region) REQUIRES(mutex_);
  // Records the outcome of the collection that moved the cursor to `cursor`.
  void OnVisited(std::uint64_t cursor, const std::vector<RegionId>& asked,
                 const std::vector<store::ReplicaStatus>& visited);

  Mutex mutex_;
  std::uint64_t cursor_ GUARDED_BY(mutex_) = 0;  // See store::RegionAccess::ListActiveSince().
  // The regions to visit, each with the cursor at which it was last reported as active.
  std::map<RegionId, std::uint64_t> active_ GUARDED_BY(mutex_);
  std::map<RegionId, ReplicaTotals> idle_ GUARDED_BY(mutex_);  // Disjoint from `active_`.
  ReplicaTotals totals_ GUARDED_BY(mutex_);                    // The sum of `idle_`.
};

}  // namespace rutile::node
