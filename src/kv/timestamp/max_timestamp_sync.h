#pragma once

#include <functional>
#include <map>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "mvcc/types.h"
#include "store/region_access.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// A TimestampSource requests a fresh timestamp from the TSO, which is above all that were issued
// before the call. `done` runs once, on any thread, possibly before the call returns.
using TimestampDone = UniqueFunction<void(Result<mvcc::Timestamp>)>;
using TimestampSource = std::function<void(TimestampDone done)>;

// Synchronizes max_ts with the TSO when this store becomes the leader of a region.
//
// A new leader does not know which reads earlier leaders have served. But those reads ended before
// its term began, and used timestamps that had been issued by then. So a timestamp requested after
// that point is above all of them. It is requested as soon as the store learns that it leads. If
// that fails, the next caller that needs it requests it again.
//
// Thread-safe.
class MaxTimestampSync final : public store::StoreWatcher {
 public:
  // The store and the manager outlive the object, and `source` does not call back after it is
  // destroyed. Without a source, no region is ever synced.
  MaxTimestampSync(store::RegionAccess& store, txn::ConcurrencyManager& concurrency,
                   TimestampSource source)
      : store_(store), concurrency_(concurrency), source_(std::move(source)) {}

  // This implements Store::Watcher.
  void OnRegionChanged(RegionId region) override;

  // Returns whether max_ts covers all reads of the region that were served in earlier terms, or by
  // regions merged into it. If not, it starts a sync, and returns true once the timestamp has
  // arrived. This store must lead the region.
  bool EnsureSynced(const store::LeaseState& lease_state);
  // Like EnsureSynced(), but it does not start a sync.
  bool IsSynced(const store::LeaseState& lease_state) const;
  // Syncs the region if this store leads it. `done` gets kUnavailable if the TSO does not respond.
  void Sync(RegionId region, UniqueFunction<void(Status)> done);

 private:
  // The term and the region's merge count. A change of either requires a new sync.
  using Leadership = std::pair<Term, std::uint64_t>;
  struct State {
    Leadership leadership = {};  // The newest one seen.
    bool is_synced = false;
    bool is_in_flight = false;
  };
  static Leadership LeadershipOf(const store::LeaseState& lease_state);
  void OnTimestamp(RegionId region, Leadership leadership,
                   const Result<mvcc::Timestamp>& timestamp);

  store::RegionAccess& store_;
  txn::ConcurrencyManager& concurrency_;
  const TimestampSource source_;

  mutable Mutex mutex_;
  std::map<RegionId, State> regions_ GUARDED_BY(mutex_);  // The regions that this store has led.
};

}  // namespace rutile::kv
