#include "kv/gc/expiry_worker.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <variant>

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "kv/region_metadata.h"

namespace rutile::kv {
namespace {

constexpr Duration kExpiryPollInterval = Seconds(1);
// On busy CPUs, clients can write faster than paced work removes, which would fill the disk.
constexpr Duration kMaxPacedBacklog = Seconds(5);

// Returns the pause after a batch of a survey, which limits it to 20,000 keys and 20 MB a second.
Duration SurveyPauseAfter(const ExpiryBatch& batch) {
  return Microseconds(static_cast<std::int64_t>(std::max(50 * batch.records, batch.bytes / 20)));
}

}  // namespace

void ExpiryWorker::Start() {
  behind_since_.reset();
  deps_.executor.PostAfter(kExpiryPollInterval, [this] { Poll(); });
}

void ExpiryWorker::OnRegionChanged(RegionId region) {
  if (region >= store::kFirstUserRegion) deps_.index.Schedule(region);
}

void ExpiryWorker::Poll() {
  const std::uint64_t now = deps_.cluster_clock.ExpirySeconds();
  if (now <= kGraceSeconds || !deps_.may_remove()) return Start();
  const std::uint64_t cutoff = now - kGraceSeconds;
  while (const std::optional<ExpiryIndex::Scan> due = deps_.index.TakeDue(cutoff)) {
    const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(due->region);
    // OnRegionChanged() brings the region back if this store becomes its leader.
    if (!state) deps_.index.Remove(due->region);
    if (!state || !state->is_leader) continue;
    region_ = *due;
    if (!due->expects_expiry) behind_since_.reset();
    next_batch_ = {.api = deps_.api, .skips_txn_values = !due->expects_expiry};
    findings_ = {.cutoff = cutoff};
    if (due->is_survey && PostponeSurvey()) return deps_.executor.Post([this] { Poll(); });
    return ScanBatch();
  }
  Start();
}

bool ExpiryWorker::PostponeSurvey() {
  std::uint64_t due = 0;
  store::Reader reader = [&](const store::ReadView* view, const store::RegionError*) {
    if (view == nullptr) return;
    const Result<RegionMetadata> metadata =
        ReadMetaRecord(view->snapshot, codec::SafePointKey(region_.region), DecodeRegionMetadata);
    if (metadata.ok()) due = metadata.value().expiry_due;
  };
  deps_.store.ReadApplied({.region = region_.region, .waits_in_place = true}, reader);
  if (due <= findings_.cutoff) return false;
  RUTILE_SOMETIMES(true, "store: a new leader need not look for expired keys");
  if (due == RegionMetadata::kNeverDue) {
    deps_.index.OnScanned(region_, {});
  } else {
    deps_.index.Schedule(region_.region, due);
  }
  return true;
}

void ExpiryWorker::RecordDueTime(RegionId region) {
  const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(region);
  if (!state || !deps_.may_record()) return;
  const std::uint64_t due = deps_.index.DueTime(region);
  deps_.store.Write({.region = region},
                    ScanRecordCommand(*state->region, store::Mutation::Kind::kSetExpiryDue, due),
                    [this, region, due](const store::WriteOutcome& outcome) {
                      if (!std::holds_alternative<store::CommandResult>(outcome)) return;
                      // An entry that preceded this one may have brought earlier expiries.
                      deps_.executor.Post([this, region, due] {
                        if (deps_.index.DueTime(region) < due) RecordDueTime(region);
                      });
                    });
}

void ExpiryWorker::ScanBatch() {
  const Instant began = deps_.store.clock().Now();
  next_batch_.max_deletions = max_deletions_;
  std::optional<Result<ExpiryBatch>> batch;
  // The reader never yields, so it runs during the call or not at all.
  store::Reader reader = [&](const store::ReadView* view, const store::RegionError*) {
    if (view == nullptr) return;
    batch = FindExpiredKeys(view->snapshot, view->region, next_batch_, &findings_);
  };
  deps_.store.ReadApplied({.region = region_.region, .fills_cache = false, .waits_in_place = true},
                          reader);
  if (!batch || !batch->ok()) return RetryLater();
  if (region_.expects_expiry && !behind_since_) behind_since_ = began;
  const bool is_urgent = behind_since_ && began - *behind_since_ > kMaxPacedBacklog;
  pause_ = is_urgent ? Duration() : deps_.store.pacer().Charge(admission::Work::kGc, began);
  OnScanned(std::move(*batch).value());
}

void ExpiryWorker::OnScanned(ExpiryBatch batch) {
  next_batch_.from = std::move(batch.next);
  const std::size_t count = batch.deletions.size();
  if (count == 0) {
    if (!region_.expects_expiry) pause_ = std::max(pause_, SurveyPauseAfter(batch));
    return Continue();
  }
  region_.expects_expiry = true;
  // A deposed leader may not learn the outcome for a long time, and must not hold up other regions.
  const auto is_open = std::make_shared<bool>(true);
  const auto finish = [this, count, is_open](store::WriteOutcome outcome) {
    deps_.executor.Post([this, count, is_open, outcome = std::move(outcome)] {
      if (std::exchange(*is_open, false)) OnWritten(outcome, count);
    });
  };
  deps_.store.Write({.region = region_.region}, {.mutations = std::move(batch.deletions)}, finish,
                    [finish] { finish(store::RegionError(store::StaleCommand())); });
}

void ExpiryWorker::OnWritten(const store::WriteOutcome& outcome, std::size_t deletions) {
  if (const auto* error = std::get_if<store::RegionError>(&outcome)) {
    if (std::holds_alternative<store::RaftEntryTooLarge>(*error) ||
        std::holds_alternative<store::ServerIsBusy>(*error)) {
      max_deletions_ = std::max<std::size_t>(deletions / 2, 1);
    }
    return RetryLater();
  }
  removed_.fetch_add(deletions, std::memory_order_relaxed);
  Continue();
}

void ExpiryWorker::Continue() {
  if (!next_batch_.from.empty()) return deps_.executor.PostAfter(pause_, [this] { ScanBatch(); });
  deps_.index.OnScanned(region_, findings_);
  RecordDueTime(region_.region);
  if (region_.is_survey && deps_.api == codec::ApiVersion::kV1 && deps_.may_record()) {
    raw_key_survey_.Start(region_.region);
  }
  max_deletions_ = std::min(2 * max_deletions_, kMaxDeletions);
  deps_.executor.PostAfter(pause_, [this] { Poll(); });
}

void ExpiryWorker::RetryLater() {
  // TakeDue() compares this time with the cutoff, so the retry comes after one more grace period.
  deps_.index.Schedule(region_.region, deps_.cluster_clock.WallMillis() / 1000);
  deps_.executor.Post([this] { Poll(); });
}

}  // namespace rutile::kv
