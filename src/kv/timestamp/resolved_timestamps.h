#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/key_range.h"
#include "base/mutex.h"
#include "kv/timestamp/max_timestamp_sync.h"
#include "mvcc/types.h"
#include "store/region_access.h"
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
// Every client polls for the lowest resolved timestamp, and must not keep all regions awake by
// doing so. A poll therefore skips idle replicas: those that had no locks when they were last
// resolved, have received nothing since, know their leader and have had no recent stale read. One
// timestamp for the whole store stands in for them. It is only reported: a stale read is served
// locally only after its own replica has been resolved.
//
// Once that timestamp has passed an idle replica's own, the replica is parked: polls do not visit
// it until the store reports it as active or it gets a stale read.
//
// Thread-safe.
class ResolvedTimestamps {
 public:
  // The store and the manager outlive the object. `source` is as for MaxTimestampSync.
  ResolvedTimestamps(store::RegionAccess& store, txn::ConcurrencyManager& concurrency,
                     TimestampSource source)
      : store_(store), concurrency_(concurrency), source_(std::move(source)) {}

  // Returns whether `at` is resolved for the region at the header's epoch. If not, it starts
  // advancing the resolved timestamp.
  bool IsResolved(const store::RequestHeader& header, mvcc::Timestamp at);

  // Returns the lowest resolved timestamp of the replicas that overlap `range`, or zero if there is
  // none or one has no timestamp at its epoch. It also starts advancing them, at most once per
  // second.
  mvcc::Timestamp Poll(const KeyRange& range);

  // Returns how many visits to replicas all polls have made.
  std::uint64_t visits() const;

  txn::StatusCache& statuses() { return state_->statuses; }

 private:
  struct Resolved {
    std::uint64_t version = 0;  // The region's epoch version for which `at` is valid.
    mvcc::Timestamp at = {};
    bool is_in_flight = false;
    Instant refreshed_at = {};  // When a poll last started to advance it.
    // The highest timestamp that a poll has reported while the replica was idle.
    mvcc::Timestamp while_idle = {};
    // The applied index before the last advance, if that advance found no locks.
    std::optional<Index> unlocked_at = {};
    Instant in_demand_until = {};  // Until then, a stale read keeps the replica from being idle.
    std::shared_ptr<const store::Region> parked_as = {};  // Null unless the replica is parked.
  };
  // The outcome of an advance.
  struct Found {
    std::uint64_t version = 0;
    mvcc::Timestamp at = {};
    std::optional<Index> unlocked_at = {};
  };
  struct State {
    Mutex mutex;
    std::map<RegionId, Resolved> regions GUARDED_BY(mutex);
    // No transaction that has yet to write on this store can commit at or below this timestamp.
    mvcc::Timestamp idle_ts GUARDED_BY(mutex) = {};
    Instant idle_refreshed_at GUARDED_BY(mutex) = {};
    txn::StatusCache statuses = txn::StatusCache();

    Mutex poll_mutex;  // It serializes polls, and is taken before `mutex`.
    // Invariant: as of `cursor`, every replica of a user region is in one of these two.
    std::set<RegionId> unparked GUARDED_BY(mutex);
    std::map<std::string, std::shared_ptr<const store::Region>> parked_by_start GUARDED_BY(mutex);
    std::uint64_t cursor GUARDED_BY(mutex) = 0;  // See store::RegionAccess::ListActiveSince().
    // The timestamp of all parked replicas. It is a value of `idle_ts` from before `cursor`.
    mvcc::Timestamp parked_ts GUARDED_BY(mutex) = {};
    std::uint64_t visits GUARDED_BY(mutex) = 0;

    void Unpark(RegionId region) REQUIRES(mutex);
    bool HasParkedIn(const KeyRange& range) const REQUIRES(mutex);
    // Returns the replica's timestamp, and parks it if possible. Appends it to `to_advance` if the
    // caller must call Advance().
    mvcc::Timestamp PollReplica(const store::LeaseState& replica, Instant now,
                                std::vector<store::LeaseState>* to_advance) REQUIRES(mutex);
  };
  // Returns the timestamp that stands in for idle replicas, and starts advancing it.
  mvcc::Timestamp PollIdle(Instant now);
  mvcc::Timestamp PollReplicas(const KeyRange& range, mvcc::Timestamp idle_ts, Instant now,
                               std::vector<store::LeaseState>* to_advance);
  // Gets a fresh timestamp and resolves the region at it. `applied` is the replica's applied index,
  // if the caller knows it. REQUIRES: the caller has set `is_in_flight`.
  void Advance(const store::RequestHeader& header, std::optional<Index> applied);
  // Reads the region's locks at the fresh timestamp `at`, and records the resolved timestamp.
  void Resolve(const store::RequestHeader& header, mvcc::Timestamp at,
               std::optional<Index> applied);
  static void OnResolved(State& state, RegionId region, const std::optional<Found>& found);

  store::RegionAccess& store_;
  txn::ConcurrencyManager& concurrency_;
  const TimestampSource source_;
  // It is shared with reads in progress, which may outlive this object.
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace rutile::kv
