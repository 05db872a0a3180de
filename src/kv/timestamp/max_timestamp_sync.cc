#include "kv/timestamp/max_timestamp_sync.h"

#include <optional>

namespace rutile::kv {

void MaxTimestampSync::OnRegionChanged(RegionId region) {
  if (region < store::kFirstUserRegion) return;  // Nobody reads at timestamps there.
  const std::optional<store::GateState> gate = store_.Gate(region);
  if (gate && gate->is_leader) Covers(*gate);
}

bool MaxTimestampSync::Covers(const store::GateState& gate) {
  if (!source_) return false;
  const RegionId region = gate.region->id;
  const Reign reign = ReignOf(gate);
  {
    MutexLock lock(mutex_);
    State& state = regions_[region];
    if (state.reign > reign) return false;
    if (state.reign < reign) state = {.reign = reign};
    if (state.is_covered || state.is_asked) return state.is_covered;
    state.is_asked = true;
  }
  source_([this, region, reign](const Result<mvcc::Timestamp>& timestamp) {
    OnTimestamp(region, reign, timestamp);
  });
  return IsCovered(gate);
}

bool MaxTimestampSync::IsCovered(const store::GateState& gate) const {
  MutexLock lock(mutex_);
  const auto found = regions_.find(gate.region->id);
  return found != regions_.end() && found->second.reign == ReignOf(gate) &&
         found->second.is_covered;
}

MaxTimestampSync::Reign MaxTimestampSync::ReignOf(const store::GateState& gate) {
  return {gate.term, gate.region->merges};
}

void MaxTimestampSync::OnTimestamp(RegionId region, Reign reign,
                                   const Result<mvcc::Timestamp>& timestamp) {
  if (timestamp.ok()) concurrency_.RaiseMaxTs(timestamp.value());
  MutexLock lock(mutex_);
  State& state = regions_[region];
  if (state.reign != reign) return;
  // Without one the next who asks tries again.
  state.is_asked = false;
  state.is_covered = timestamp.ok();
}

}  // namespace rutile::kv
