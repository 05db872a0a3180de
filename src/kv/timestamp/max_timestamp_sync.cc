#include "kv/timestamp/max_timestamp_sync.h"

#include <optional>

namespace rutile::kv {

void MaxTimestampSync::OnRegionChanged(RegionId region) {
  if (region < store::kFirstUserRegion) return;  // System regions have no timestamped reads.
  const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(region);
  if (lease_state && lease_state->is_leader) EnsureSynced(*lease_state);
}

bool MaxTimestampSync::EnsureSynced(const store::LeaseState& lease_state) {
  if (!source_) return false;
  const RegionId region = lease_state.region->id;
  const Leadership leadership = LeadershipOf(lease_state);
  {
    MutexLock lock(mutex_);
    State& state = regions_[region];
    if (state.leadership > leadership) return false;
    if (state.leadership < leadership) state = {.leadership = leadership};
    if (state.is_synced || state.is_in_flight) return state.is_synced;
    state.is_in_flight = true;
  }
  source_([this, region, leadership](const Result<mvcc::Timestamp>& timestamp) {
    OnTimestamp(region, leadership, timestamp);
  });
  return IsSynced(lease_state);
}

bool MaxTimestampSync::IsSynced(const store::LeaseState& lease_state) const {
  MutexLock lock(mutex_);
  const auto found = regions_.find(lease_state.region->id);
  return found != regions_.end() && found->second.leadership == LeadershipOf(lease_state) &&
         found->second.is_synced;
}

void MaxTimestampSync::Sync(RegionId region, UniqueFunction<void(Status)> done) {
  if (!source_) return done(Status(Code::kUnavailable, "this store has no TSO to sync max_ts"));
  const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(region);
  if (!lease_state || !lease_state->is_leader || EnsureSynced(*lease_state)) return done({});
  source_([this, region, leadership = LeadershipOf(*lease_state),
           done = std::move(done)](const Result<mvcc::Timestamp>& timestamp) mutable {
    OnTimestamp(region, leadership, timestamp);
    if (timestamp.ok()) return done({});
    done(Status(Code::kUnavailable,
                "the leader of region " + ToString(region) +
                    " cannot sync max_ts with the TSO: " + timestamp.status().ToString()));
  });
}

MaxTimestampSync::Leadership MaxTimestampSync::LeadershipOf(const store::LeaseState& lease_state) {
  return {lease_state.term, lease_state.region->merges};
}

void MaxTimestampSync::OnTimestamp(RegionId region, Leadership leadership,
                                   const Result<mvcc::Timestamp>& timestamp) {
  if (timestamp.ok()) concurrency_.RaiseMaxTs(timestamp.value());
  MutexLock lock(mutex_);
  State& state = regions_[region];
  if (state.leadership != leadership) return;
  // After a failure, the next call of EnsureSynced() retries.
  state.is_in_flight = false;
  if (timestamp.ok()) state.is_synced = true;
}

}  // namespace rutile::kv
