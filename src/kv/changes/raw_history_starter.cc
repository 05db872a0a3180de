#include "kv/changes/raw_history_starter.h"

#include <optional>
#include <utility>
#include <variant>

#include "kv/changes/history_metadata.h"

namespace rutile::kv {
namespace {

// The wait after a failure, and between looks at a cluster version that is still too low.
constexpr Duration kHistoryStartRetryDelay = Milliseconds(500);

}  // namespace

void RawHistoryStarter::SetEnabled(bool is_enabled) {
  executor_.Post([this, is_enabled] {
    if (is_enabled_ == is_enabled) return;
    is_enabled_ = is_enabled;
    if (!is_enabled) return queue_.clear();
    for (const store::LeaseState& state : store_.ListLeaderLeaseStates()) {
      Enqueue(state.region->id, /*skips_check=*/true);
    }
  });
}

void RawHistoryStarter::OnRegionChanged(RegionId region) {
  if (!is_enabled_ || region < store::kFirstUserRegion) return;
  executor_.Post([this, region] { Enqueue(region, /*skips_check=*/false); });
}

void RawHistoryStarter::Enqueue(RegionId region, bool skips_check) {
  if (!is_enabled_) return;
  queue_[region] |= skips_check;
  ScheduleStep(kStepInterval);
}

void RawHistoryStarter::ScheduleStep(Duration delay) {
  if (queue_.empty() || std::exchange(is_step_scheduled_, true)) return;
  executor_.PostAfter(delay, [this] { Step(); });
}

void RawHistoryStarter::Step() {
  is_step_scheduled_ = false;
  if (!writes_.is_supported()) return ScheduleStep(kHistoryStartRetryDelay);
  while (!queue_.empty() && in_progress_ < kRegionsPerStep) {
    const auto [region, skips_check] = *queue_.begin();
    queue_.erase(queue_.begin());
    const std::optional<store::LeaseState> state = store_.GetLeaseState(region);
    if (!state || !state->is_leader) continue;
    ++in_progress_;
    skips_check ? Propose(region) : ProposeIfUnstarted(region);
  }
  ScheduleStep(kStepInterval);
}

// The read is linearizable, because a new leader may not have applied the last writes of its
// predecessor yet.
void RawHistoryStarter::ProposeIfUnstarted(RegionId region) {
  store_.Read({.region = region, .waits_in_place = true},
              [this, region](const store::ReadView* view, const store::RegionError*) {
                if (view == nullptr) return Finish(region, /*has_succeeded=*/false);
                const Result<HistoryMetadata> history = ReadHistoryMetadata(view->snapshot, region);
                if (history.ok() && history.value().raw_since.IsZero()) return Propose(region);
                Finish(region, history.ok());
              });
}

void RawHistoryStarter::Propose(RegionId region) {
  writes_.Write({.region = region}, {}, [this, region](const store::WriteOutcome& outcome) {
    Finish(region, std::holds_alternative<store::CommandResult>(outcome));
  });
}

void RawHistoryStarter::Finish(RegionId region, bool has_succeeded) {
  executor_.Post([this, region, has_succeeded] {
    --in_progress_;
    if (has_succeeded) return;
    executor_.PostAfter(kHistoryStartRetryDelay,
                        [this, region] { Enqueue(region, /*skips_check=*/false); });
  });
}

}  // namespace rutile::kv
