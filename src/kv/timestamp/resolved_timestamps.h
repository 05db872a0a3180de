#pragma once

#include <map>
#include <memory>
#include <optional>

#include "base/ids.h"
#include "base/mutex.h"
#include "kv/timestamp/max_timestamp_sync.h"
#include "mvcc/types.h"
#include "store/store.h"
#include "txn/concurrency_manager.h"
#include "txn/status_cache.h"

namespace rutile::kv {

// Tracks the resolved timestamp of each local replica: the timestamp up to which the replica has
// every commit that its region will ever have. A stale read at or below it is served locally, even
// if the region has no leader.
//
// It is advanced on demand. The replica gets a fresh timestamp from the TSO and sends it to the
// leader as a read of the whole region. From then on, async commit and 1PC choose higher commit
// timestamps, and a 2PC transaction that prewrites later gets a higher one from the TSO. A
// transaction that prewrote earlier has locks, in the leader's memory or in the read's snapshot.
// The resolved timestamp stays below the lowest timestamp at which any of these can commit. For a
// pipelined transaction, whose locks are long-lived, its client broadcasts that timestamp (see
// txn::StatusCache).
//
// Thread-safe.
class ResolvedTimestamps {
 public:
  // The store and the manager outlive the object. `source` is as for MaxTimestampSync.
  ResolvedTimestamps(store::Store& store, txn::ConcurrencyManager& concurrency,
                     TimestampSource source)
      : store_(store), concurrency_(concurrency), source_(std::move(source)) {}

  // Returns whether `at` is resolved for the region at the header's epoch. If not, it starts
  // advancing the resolved timestamp.
  bool IsResolved(const store::RequestHeader& header, mvcc::Timestamp at);

  // Returns the region's resolved timestamp, or zero if it has none at this epoch. It also starts
  // advancing it, at most once per second.
  mvcc::Timestamp GetAndAdvance(const store::Region& region);

  txn::StatusCache& statuses() { return state_->statuses; }

 private:
  struct Resolved {
    std::uint64_t version = 0;  // The region's epoch version for which `at` is valid.
    mvcc::Timestamp at = {};
    bool is_in_flight = false;
    Instant refreshed_at = {};  // When GetAndAdvance() last started to advance it.
  };
  struct State {
    Mutex mutex;
    std::map<RegionId, Resolved> regions GUARDED_BY(mutex);
    txn::StatusCache statuses = txn::StatusCache();
  };
  // Reads the region's locks at the fresh timestamp `at`, and records the resolved timestamp.
  void Resolve(const store::RequestHeader& header, mvcc::Timestamp at);
  static void OnResolved(State& state, RegionId region, const std::optional<Resolved>& found);

  store::Store& store_;
  txn::ConcurrencyManager& concurrency_;
  const TimestampSource source_;
  // It is shared with reads in progress, which may outlive this object.
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace rutile::kv
