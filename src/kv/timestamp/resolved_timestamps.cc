#include "kv/timestamp/resolved_timestamps.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/diagnostics/probe.h"
#include "kv/txn/txn_read_admission.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/lock_scan.h"

namespace rutile::kv {
namespace {

using mvcc::Lock;
using mvcc::Timestamp;
using Locks = txn::ConcurrencyManager::Locks;

constexpr Duration kMinAdvanceInterval = Seconds(1);

// Returns the highest timestamp at which the lock's transaction certainly has no visible commit.
Timestamp BoundOf(const Lock& lock, const txn::StatusCache& statuses) {
  switch (lock.kind) {
    case Lock::Kind::kPut:
    case Lock::Kind::kDelete: break;
    // These locks either write no value, or are not prewritten yet and so will get a later commit
    // timestamp.
    case Lock::Kind::kPessimistic:
    case Lock::Kind::kShared:
    case Lock::Kind::kLock: return mvcc::kMaxTimestamp;
  }
  Timestamp min_commit = lock.min_commit_ts;
  if (lock.generation != 0) min_commit = std::max(min_commit, statuses.MinCommitTs(lock.start_ts));
  return min_commit > lock.start_ts ? Timestamp(min_commit.value() - 1) : lock.start_ts;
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
    if (!stored.ok() && store::TimeSlice::HasSkippedTooMany(stored.status())) {
      return std::optional<Timestamp>();
    }
    if (!stored.ok()) return stored.status();
    for (const mvcc::KeyIsLocked& locked : stored.value().locks) AddLock(locked.lock);
    next_ = std::move(stored.value().next);
    if (!next_.empty()) return std::optional<Timestamp>();
    return std::optional(bound_);
  }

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
  void AddLock(const Lock& lock) { bound_ = std::min(bound_, BoundOf(lock, statuses_)); }

  const Timestamp read_ts_;
  Timestamp bound_;
  Locks locks_;
  const txn::StatusCache& statuses_;
  bool has_begun_ = false;
  std::string next_;
};

}  // namespace

bool ResolvedTimestamps::IsResolved(const store::RequestHeader& header, Timestamp at) {
  if (!source_ || !header.epoch) return false;
  {
    MutexLock lock(state_->mutex);
    Resolved& resolved = state_->regions[header.region];
    if (resolved.version == header.epoch->version && at <= resolved.at) return true;
    if (std::exchange(resolved.is_in_flight, true)) return false;
  }
  source_([this, header](const Result<Timestamp>& fresh) {
    if (!fresh.ok()) return OnResolved(*state_, header.region, std::nullopt);
    Resolve(header, fresh.value());
  });
  return false;
}

Timestamp ResolvedTimestamps::GetAndAdvance(const store::Region& region) {
  const Instant now = store_.clock().Now();
  Timestamp known;
  {
    MutexLock lock(state_->mutex);
    Resolved& resolved = state_->regions[region.id];
    if (resolved.version == region.epoch.version) known = resolved.at;
    if (resolved.refreshed_at != Instant() && now - resolved.refreshed_at < kMinAdvanceInterval)
      return known;
    resolved.refreshed_at = now;
  }
  // The maximum timestamp is never resolved, so this always starts an advance.
  IsResolved({.region = region.id, .epoch = region.epoch}, mvcc::kMaxTimestamp);
  return known;
}

void ResolvedTimestamps::Resolve(const store::RequestHeader& header, Timestamp at) {
  store::RequestHeader follower_header = header;
  follower_header.from_follower = true;
  // Register as a read of all keys: here in case this store leads, and otherwise on the leader
  // through the read index context.
  Locks locks = concurrency_.AdmitScan({.at = at}, "", "", SIZE_MAX);
  store_.Read(
      follower_header,
      [state = state_, region = header.region,
       search = BoundSearch(at, std::move(locks), state_->statuses)](
          const store::ReadView* data, const store::RegionError*) mutable {
        std::optional<Resolved> found;
        if (data != nullptr) {
          const Result<std::optional<Timestamp>> bound = search.ScanSome(*data);
          if (bound.ok() && !bound.value()) return data->time_slice->Yield();
          if (bound.ok()) {
            found = Resolved{.version = data->region.epoch.version, .at = *bound.value()};
          }
        }
        OnResolved(*state, region, found);
      },
      Encode(ReadIndexContext{.at = at}));
}

void ResolvedTimestamps::OnResolved(State& state, RegionId region,
                                    const std::optional<Resolved>& found) {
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
  }
}

}  // namespace rutile::kv
