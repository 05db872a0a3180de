#include "kv/timestamp/resolved_timestamps.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "base/diagnostics/probe.h"
#include "kv/timestamp/lock_bound.h"
#include "kv/txn/range_removal.h"
#include "kv/txn/txn_read_admission.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/lock_scan.h"

namespace rutile::kv {
namespace {

using mvcc::Lock;
using mvcc::Timestamp;
using Locks = txn::ConcurrencyManager::Locks;

constexpr Duration kMinAdvanceInterval = Seconds(1);
// For this long after a stale read, polls keep its replica resolved.
constexpr Duration kStaleReadDemand = Seconds(600);

// Returns whether the last refresh is old enough for another one, and if so records `now`.
bool RefreshIfDue(Instant* refreshed_at, Instant now) {
  if (*refreshed_at != Instant() && now - *refreshed_at < kMinAdvanceInterval) return false;
  *refreshed_at = now;
  return true;
}

// Computes a region's resolved timestamp from its locks, over one or more time slices. Not
// thread-safe.
class BoundSearch {
 public:
  // `at` is the upper bound of the result, so later locks are ignored. `locks` are the in-memory
  // locks of this store.
  BoundSearch(Timestamp at, Locks locks, const txn::StatusCache& statuses)
      : read_ts_(at), bound_(at), locks_(std::move(locks)), statuses_(statuses) {}

  // Returns the resolved timestamp, or nullopt if it needs another time slice.
  Result<std::optional<Timestamp>> ScanSome(const store::ReadView& data) {
    if (!std::exchange(has_begun_, true)) RUTILE_RETURN_IF_ERROR(AddMemoryLocks(data));
    Result<mvcc::LockScanResult> stored =
        mvcc::ScanLocksPage(data.snapshot, {.lower = next_, .latest = read_ts_},
                            store::BoundsOf(data), data.time_slice->records_left());
    if (!stored.ok() && engine::IsInterrupted(stored.status())) {
      return std::optional<Timestamp>();
    }
    if (!stored.ok()) return stored.status();
    for (const mvcc::KeyIsLocked& locked : stored.value().locks) AddLock(locked.lock);
    next_ = std::move(stored.value().next);
    if (!next_.empty()) return std::optional<Timestamp>();
    return std::optional(bound_);
  }

  // Returns whether the region has a lock that limits its resolved timestamp, now or later.
  bool has_found_locks() const { return has_found_locks_; }

 private:
  Status AddMemoryLocks(const store::ReadView& data) {
    if (!data.admission_response.empty()) {
      RUTILE_ASSIGN_OR_RETURN(Locks at_leader, DecodeLocks(data.admission_response));
      locks_.merge(at_leader);
    }
    for (const auto& [key, lock] : locks_) {
      if (!KeyOutside(data.region, key)) AddLock(lock);
    }
    return {};
  }
  void AddLock(const Lock& lock) {
    const Timestamp bound = BoundOf(lock, statuses_);
    has_found_locks_ = has_found_locks_ || bound != mvcc::kMaxTimestamp;
    bound_ = std::min(bound_, bound);
  }

  const Timestamp read_ts_;
  Timestamp bound_;
  Locks locks_;
  const txn::StatusCache& statuses_;
  bool has_begun_ = false;
  bool has_found_locks_ = false;
  std::string next_;
};

}  // namespace

bool ResolvedTimestamps::IsResolved(const store::RequestHeader& header, Timestamp at) {
  if (!source_ || !header.epoch) return false;
  const Instant now = store_.clock().Now();
  {
    MutexLock lock(state_->mutex);
    Resolved& resolved = state_->regions[header.region];
    resolved.in_demand_until = now + kStaleReadDemand;
    if (resolved.parked_as != nullptr) state_->Unpark(header.region);
    if (resolved.version == header.epoch->version && at <= resolved.at) return true;
    if (std::exchange(resolved.is_in_flight, true)) return false;
  }
  Advance(header, std::nullopt);
  return false;
}

Timestamp ResolvedTimestamps::Poll(const KeyRange& range) {
  if (!source_) return {};
  const Instant now = store_.clock().Now();
  // The idle timestamp must be older than the replicas' states, so that they show earlier writes.
  const Timestamp idle_ts = PollIdle(now);
  std::vector<store::LeaseState> to_advance;
  const Timestamp lowest = PollReplicas(range, idle_ts, now, &to_advance);
  for (const store::LeaseState& replica : to_advance) {
    Advance({.region = replica.region->id, .epoch = replica.region->epoch}, replica.applied);
  }
  return lowest;
}

Timestamp ResolvedTimestamps::PollReplicas(const KeyRange& range, Timestamp idle_ts, Instant now,
                                           std::vector<store::LeaseState>* to_advance) {
  State& state = *state_;
  MutexLock polling(state.poll_mutex);
  std::optional<Timestamp> lowest;
  {
    MutexLock lock(state.mutex);
    // Active replicas leave before the timestamp rises, because they may have new locks below it.
    for (const RegionId id : store_.ListActiveSince(&state.cursor)) state.Unpark(id);
    state.parked_ts = std::max(state.parked_ts, idle_ts);
    if (state.HasParkedIn(range)) lowest = state.parked_ts;
  }
  for (RegionId id;;) {
    MutexLock lock(state.mutex);  // Stale reads get their turn between two replicas.
    if (state.unparked.upper_bound(id) == state.unparked.end()) {
      // A visited replica may just have split, and passed its locks to a child with a higher id.
      for (const RegionId active : store_.ListActiveSince(&state.cursor)) state.Unpark(active);
    }
    const auto next = state.unparked.upper_bound(id);
    if (next == state.unparked.end()) return lowest.value_or(Timestamp());
    id = *next;
    ++state.visits;
    // GetLeaseState() would hide the replicas of a stopping store, and with them their locks.
    const std::vector<store::LeaseState> found =
        store_.ListLeaseStates(RegionId(id.value() - 1), 1);
    if (found.empty() || found.front().region->id != id) {
      state.unparked.erase(id);
    } else if (Overlap(*found.front().region, range)) {
      const Timestamp resolved = state.PollReplica(found.front(), now, to_advance);
      lowest = std::min(lowest.value_or(resolved), resolved);
    }
  }
}

std::uint64_t ResolvedTimestamps::visits() const {
  MutexLock lock(state_->mutex);
  return state_->visits;
}

Timestamp ResolvedTimestamps::PollIdle(Instant now) {
  Timestamp known;
  {
    MutexLock lock(state_->mutex);
    known = state_->idle_ts;
    if (!RefreshIfDue(&state_->idle_refreshed_at, now)) return known;
  }
  source_([this](const Result<Timestamp>& fresh) {
    if (!fresh.ok()) return;
    Timestamp bound = fresh.value();
    for (const auto& [key, lock] : concurrency_.AdmitScan({.at = bound}, "", "", SIZE_MAX)) {
      bound = std::min(bound, BoundOf(lock, state_->statuses));
    }
    MutexLock lock(state_->mutex);
    state_->idle_ts = std::max(state_->idle_ts, bound);
  });
  return known;
}

void ResolvedTimestamps::State::Unpark(RegionId region) {
  if (region == store::kPlacementRegion) return;
  unparked.insert(region);
  const auto found = regions.find(region);
  if (found == regions.end() || found->second.parked_as == nullptr) return;
  Resolved& resolved = found->second;
  resolved.while_idle = parked_ts;
  parked_by_start.erase(resolved.parked_as->start_key);
  resolved.parked_as = nullptr;
}

bool ResolvedTimestamps::State::HasParkedIn(const KeyRange& range) const {
  const auto next = parked_by_start.upper_bound(range.lower);
  return (next != parked_by_start.end() && Overlap(*next->second, range)) ||
         (next != parked_by_start.begin() && Overlap(*std::prev(next)->second, range));
}

Timestamp ResolvedTimestamps::State::PollReplica(const store::LeaseState& replica, Instant now,
                                                 std::vector<store::LeaseState>* to_advance) {
  const store::Region& region = *replica.region;
  Resolved& resolved = regions[region.id];
  const bool is_current = resolved.version == region.epoch.version;
  const bool is_idle = is_current && resolved.unlocked_at == replica.applied &&
                       !replica.has_unapplied_entries && replica.has_consistent_data &&
                       replica.leader != PeerId() && now >= resolved.in_demand_until;
  if (is_idle) {
    resolved.while_idle = parked_ts;
    if (!resolved.is_in_flight && resolved.at <= parked_ts &&
        parked_by_start.emplace(region.start_key, replica.region).second) {
      resolved.parked_as = replica.region;
      unparked.erase(region.id);
    }
  } else if (!resolved.is_in_flight && RefreshIfDue(&resolved.refreshed_at, now)) {
    resolved.is_in_flight = true;
    to_advance->push_back(replica);
  }
  return is_current ? std::max(resolved.at, resolved.while_idle) : Timestamp();
}

void ResolvedTimestamps::Advance(const store::RequestHeader& header, std::optional<Index> applied) {
  source_([this, header, applied](const Result<Timestamp>& fresh) {
    if (!fresh.ok()) return OnResolved(*state_, header.region, std::nullopt);
    Resolve(header, fresh.value(), applied);
  });
}

void ResolvedTimestamps::Resolve(const store::RequestHeader& header, Timestamp at,
                                 std::optional<Index> applied) {
  store::RequestHeader follower_header = header;
  follower_header.from_follower = true;
  // Register as a read of all keys: here in case this store leads, and otherwise on the leader
  // through the read index context.
  Locks locks = concurrency_.AdmitScan({.at = at}, "", "", SIZE_MAX);
  store_.Read(
      follower_header,
      [state = state_, region = header.region, applied,
       search = BoundSearch(at, std::move(locks), state_->statuses)](
          const store::ReadView* data, const store::RegionError*) mutable {
        std::optional<Found> found;
        if (data != nullptr) {
          const Result<std::optional<Timestamp>> bound = search.ScanSome(*data);
          if (bound.ok() && !bound.value()) return data->time_slice->Yield();
          if (bound.ok()) {
            found = Found{.version = data->region.epoch.version,
                          .at = *bound.value(),
                          .unlocked_at = search.has_found_locks() ? std::nullopt : applied};
          }
        }
        OnResolved(*state, region, found);
      },
      Encode(ReadIndexContext{.at = at}));
}

void ResolvedTimestamps::OnResolved(State& state, RegionId region,
                                    const std::optional<Found>& found) {
  MutexLock lock(state.mutex);
  Resolved& resolved = state.regions[region];
  resolved.is_in_flight = false;
  if (!found) return;
  RUTILE_SOMETIMES(true, "store: a timestamp is resolved for stale reads");
  // An earlier result for the same epoch version remains valid.
  if (resolved.version == found->version) {
    resolved.at = std::max(resolved.at, found->at);
  } else {
    resolved.version = found->version;
    resolved.at = found->at;
    resolved.while_idle = {};
  }
  resolved.unlocked_at = found->unlocked_at;
}

}  // namespace rutile::kv
