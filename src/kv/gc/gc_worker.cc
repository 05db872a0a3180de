#include "kv/gc/gc_worker.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "kv/gc/recent_records.h"
#include "kv/region_metadata.h"

namespace rutile::kv {

void GcWorker::Start() {
  if (options_.interval > Duration()) deps_.executor.Post([this] { Poll(); });
}

GcWorker::Totals GcWorker::totals() const {
  MutexLock lock(mutex_);
  return totals_;
}

std::optional<std::uint64_t> GcWorker::CountCandidates(RegionId region,
                                                       const RegionState& state) const {
  const std::optional<std::uint64_t> changed = deps_.store.RecordsChanged(region);
  // A rebuilt replica restarts its counter from zero.
  if (!state.pass || !changed || *changed < state.pass->changed) return std::nullopt;
  return *changed - state.pass->changed + state.pass->above;
}

void GcWorker::UpdateSafePoint() {
  const Instant now = deps_.clock.Now();
  const mvcc::Timestamp known = deps_.safe_point();
  if (known >
      (pending_safe_points_.empty() ? safe_point_ : pending_safe_points_.back().safe_point)) {
    pending_safe_points_.push_back({.safe_point = known, .at = now});
  }
  while (!pending_safe_points_.empty() &&
         now - pending_safe_points_.front().at >= options_.safe_point_delay) {
    safe_point_ = pending_safe_points_.front().safe_point;
    pending_safe_points_.pop_front();
  }
}

void GcWorker::Poll() {
  if (deps_.is_paused()) return deps_.executor.PostAfter(options_.interval, [this] { Poll(); });
  UpdateSafePoint();
  const std::pair polled(safe_point_, safe_point_.IsZero() ? 0 : deps_.store.changes());
  if (std::exchange(last_polled_, polled) == polled && totals().waiting == 0) {
    return deps_.executor.PostAfter(options_.interval, [this] { Poll(); });
  }
  std::size_t waiting = 0;
  std::uint64_t unchanged = 0;
  std::map<RegionId, RegionState> states;
  for (const store::LeaseState& lease_state : deps_.store.ListLeaseStates()) {
    const RegionId region = lease_state.region->id;
    if (region < store::kFirstUserRegion) continue;
    const auto known = regions_.find(region);
    RegionState& region_state = states[region];
    if (known != regions_.end()) region_state = known->second;
    if (region_state.merges != lease_state.region->merges)
      region_state = {.merges = lease_state.region->merges};
    if (!lease_state.is_leader || region_state.reached >= safe_point_) continue;
    if (CountCandidates(region, region_state) == 0) {
      region_state.reached = safe_point_;
      ++unchanged;
      continue;
    }
    ++waiting;
    if (!failed_.contains(region)) queue_.push_back(region);
  }
  regions_ = std::move(states);  // This drops the regions that were removed.
  {
    MutexLock lock(mutex_);
    totals_.safe_point = safe_point_;
    totals_.waiting = waiting;
    totals_.skipped += unchanged;
  }
  if (!queue_.empty()) return CollectNext();
  failed_.clear();
  deps_.executor.PostAfter(options_.interval, [this] { Poll(); });
}

void GcWorker::CollectNext() {
  if (deps_.is_paused()) queue_.clear();
  if (queue_.empty() && running_ == 0) return Poll();
  for (; !queue_.empty() && running_ < options_.concurrent_regions; ++running_) {
    Collect(queue_.front());
    queue_.pop_front();
  }
}

bool GcWorker::MayFreeMuch(RegionId region, std::uint64_t candidates) const {
  constexpr std::uint64_t kMinFreedBytes = std::uint64_t{1} << 20;
  const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(region);
  if (!state) return false;
  const engine::Bounds within = store::BoundsOf(*state->region);
  const std::uint64_t values =
      deps_.engine.ApproximateBytes(engine::ColumnFamily::kDefault, within);
  if (values < kMinFreedBytes) return false;
  const std::uint64_t freed = std::min(values, candidates * deps_.engine.LargestValueBytes(within));
  return freed >= kMinFreedBytes &&
         freed * options_.scan_one_in >=
             values + deps_.engine.ApproximateBytes(engine::ColumnFamily::kWrite, within);
}

void GcWorker::Collect(RegionId region) {
  RegionGc::Options options = options_.region;
  options.remove_records = std::min(options.remove_records, batch_records_);
  const RegionState& state = regions_[region];
  const std::optional<std::uint64_t> counted = CountCandidates(region, state);
  std::optional<Pass> known;
  if (counted && state.pass) known = Pass{.records = state.pass->records, .above = *counted};
  Run run{.request = {.region = region, .safe_point = safe_point_, .confirm = deps_.confirm},
          .changed = deps_.store.RecordsChanged(region).value_or(0),
          .merges = state.merges};
  Executor& scanner = deps_.executor_for ? deps_.executor_for(region) : deps_.executor;
  scanner.Post([this, &scanner, region, run, options, known]() mutable {
    if (!known) known = run.recalled = RecallPass(region);
    run.request.safe_point_only = known && known->above * options_.scan_one_in < known->records &&
                                  !MayFreeMuch(region, known->above);
    RUTILE_SOMETIMES(run.request.safe_point_only,
                     "store: GC skips the scan of a region with few changes");
    RegionGc::Run(
        deps_.store, deps_.scheduler, scanner, run.request, options,
        [this, run](const RegionGc::Completion& completion) {
          deps_.executor.Post([this, run, completion] { OnRegionFinished(run, completion); });
        });
  });
}

std::optional<GcWorker::Pass> GcWorker::RecallPass(RegionId region) const {
  constexpr std::uint64_t kAssumedRecordBytes = 64;
  const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(region);
  if (!state) return std::nullopt;
  const std::uint64_t records =
      deps_.engine.ApproximateBytes(engine::ColumnFamily::kWrite, store::BoundsOf(*state->region)) /
      kAssumedRecordBytes;
  // The count is not paced, so it may read only a part of what a scan would.
  const std::optional<std::uint64_t> recent =
      CountRecentRecords(deps_.engine, *state->region,
                         std::max<std::uint64_t>(records / 8, options_.region.scan_records));
  if (!recent) return std::nullopt;
  return Pass{.records = records, .above = *recent};
}

void GcWorker::RecordScan(const Run& run) {
  const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(run.request.region);
  // The scan may have missed the keys that a merge has added.
  if (!state || state->region->merges != run.merges || !options_.may_record()) return;
  deps_.store.Write({.region = run.request.region, .epoch = state->region->epoch},
                    ScanRecordCommand(*state->region, store::Mutation::Kind::kSetCollectedBelow,
                                      run.request.safe_point.value()),
                    [](const store::WriteOutcome&) {});
}

void GcWorker::OnRegionFinished(const Run& run, const RegionGc::Completion& completion) {
  constexpr std::size_t kMinRecordedScan = 1000;  // A shorter one is cheaper to repeat.
  const RegionGc::Request& request = run.request;
  const RegionId region = request.region;
  --running_;
  const bool finished = std::holds_alternative<TxnScheduler::Finished>(completion.result);
  RUTILE_SOMETIMES(!finished, "store: GC of a region is aborted");
  const auto* failure = std::get_if<Status>(&completion.result);
  // A Status error would recur, so the region is not retried until the safe point advances.
  const bool is_over = finished || failure != nullptr;
  {
    MutexLock lock(mutex_);
    totals_.records += completion.progress.removed;
    totals_.scanned += completion.progress.scanned;
    ++(!finished ? totals_.failures : request.safe_point_only ? totals_.skipped : totals_.regions);
    if (is_over) --totals_.waiting;
  }
  if (failure != nullptr) {
    RUTILE_LOG(deps_.logger, kError, "GC of a region failed", {"region", ToString(region)},
               {"why", failure->ToString()});
  }
  if (is_over) {
    RegionState& state = regions_[region];
    state.reached = request.safe_point;
    if (!finished) state.pass.reset();
    if (finished && !request.safe_point_only) {
      state.pass = {.changed = run.changed + completion.progress.removed,
                    .records = completion.progress.scanned - completion.progress.removed,
                    .above = completion.progress.above};
      if (completion.progress.scanned >= kMinRecordedScan ||
          RUTILE_BUGGIFY("buggify store: a short GC scan is recorded")) {
        RecordScan(run);
      }
    } else if (finished && run.recalled) {
      state.pass = {.changed = run.changed + completion.progress.removed,
                    .records = run.recalled->records,
                    .above = run.recalled->above + completion.progress.above};
    }
    batch_records_ = options_.region.remove_records;
  } else {
    failed_.insert(region);
    // A smaller command may fit where memory is short.
    const auto* error = std::get_if<store::RegionError>(&completion.result);
    const bool is_overloaded =
        error != nullptr && (std::holds_alternative<store::ServerIsBusy>(*error) ||
                             std::holds_alternative<store::RaftEntryTooLarge>(*error));
    if (is_overloaded) batch_records_ = std::max<std::size_t>(batch_records_ / 2, 1);
  }
  CollectNext();
}

}  // namespace rutile::kv
