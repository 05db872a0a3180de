#include "kv/gc/region_gc.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>

#include "base/diagnostics/probe.h"
#include "kv/changes/raw_history.h"
#include "kv/gc/safe_point.h"
#include "store/apply/command.h"

namespace rutile::kv {
namespace {

// A history record needs only a point deletion, so a command has this many bytes of them for each
// record of Options::remove_records.
constexpr std::size_t kHistoryBytesPerRemoval = 256;
constexpr std::size_t kRemovalsPerRangeDeletion = 8;
// Long keys end a command earlier.
constexpr std::size_t kMaxRemovalBytes = std::size_t{256} << 10;

}  // namespace

void RegionGc::Run(store::RegionAccess& store, TxnScheduler& scheduler, Executor& executor,
                   Request request, Options options, Done done) {
  const std::shared_ptr<RegionGc> self(
      new RegionGc(store, scheduler, executor, std::move(request), options, std::move(done)));
  self->RaiseSafePoint();
}

void RegionGc::RaiseSafePoint() {
  const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(header_.region);
  if (!lease_state) return Finish(store::RegionError(store::RegionNotFound{header_.region}));
  store::Command command;
  command.mutations.push_back({.kind = store::Mutation::Kind::kRaiseSafePoint,
                               .family = engine::ColumnFamily::kMeta,
                               .key = lease_state->region->start_key,
                               .value = EncodeCommandTimestamp(request_.safe_point)});
  store_.Write(header_, std::move(command),
               [self = shared_from_this()](store::WriteOutcome outcome) {
                 if (auto* error = std::get_if<store::RegionError>(&outcome))
                   return self->Finish(std::move(*error));
                 self->executor_.Post([self] { self->ScanHistory(); });
               });
}

void RegionGc::ScanHistory() {
  store_.Read(header_, [self = shared_from_this()](const store::ReadView* view,
                                                   const store::RegionError* error) {
    if (view == nullptr) return self->Finish(*error);
    const Instant began = self->store_.clock().Now();
    engine::Bounds within = RawHistoryBounds({view->region.start_key, view->region.end_key});
    within.lower = std::max(within.lower, self->next_);
    within.is_bulk = true;
    Result<HistoryGcBatch> batch = FindObsoleteHistory(
        view->snapshot,
        {.within = std::move(within),
         .safe_point = self->request_.safe_point,
         .max_scanned = self->options_.scan_records,
         .max_command_bytes = self->options_.remove_records * kHistoryBytesPerRemoval});
    if (batch.status().code() == Code::kOutOfRange) {
      return self->Finish(*store::RetryableErrorForDamage(view->region, batch.status()));
    }
    if (!batch.ok()) return self->Finish(batch.status());
    self->store_.pacer().Continue(admission::Work::kGc, began, self->executor_,
                                  [self, batch = std::move(batch).value()]() mutable {
                                    self->RemoveHistory(std::move(batch));
                                  });
  });
}

// History records are never rewritten, so their removal needs no latches.
void RegionGc::RemoveHistory(HistoryGcBatch batch) {
  const std::size_t count = batch.deletions.size();
  progress_.scanned += batch.scanned;
  progress_.above += batch.scanned - count;
  next_ = std::move(batch.next);
  if (count == 0) return ContinueAfterHistoryBatch();
  store_.Write(header_, {.mutations = std::move(batch.deletions)},
               [self = shared_from_this(), count](store::WriteOutcome outcome) {
                 if (auto* error = std::get_if<store::RegionError>(&outcome)) {
                   return self->Finish(std::move(*error));
                 }
                 self->executor_.Post([self, count] {
                   self->progress_.removed += count;
                   self->ContinueAfterHistoryBatch();
                 });
               });
}

void RegionGc::ContinueAfterHistoryBatch() {
  if (!next_.empty()) {
    return executor_.PostAfter(options_.pause,
                               [self = shared_from_this()] { self->ScanHistory(); });
  }
  if (request_.safe_point_only) return Finish(TxnScheduler::Finished());
  ScanNextBatch();
}

void RegionGc::ScanNextBatch() {
  store_.Read(header_, [self = shared_from_this()](const store::ReadView* view,
                                                   const store::RegionError* error) {
    if (view == nullptr) return self->Finish(*error);
    const Instant began = self->store_.clock().Now();
    Result<mvcc::GcScanResult> found =
        mvcc::FindGarbage(view->snapshot,
                          {.lower = self->next_,
                           .safe_point = self->request_.safe_point,
                           .max_records = self->options_.scan_records},
                          store::BoundsOf(view->region));
    // A range deletion has interrupted the scan. A region error makes the worker try again.
    if (found.status().code() == Code::kOutOfRange) {
      return self->Finish(*store::RetryableErrorForDamage(view->region, found.status()));
    }
    if (!found.ok()) return self->Finish(found.status());
    self->store_.pacer().Continue(
        admission::Work::kGc, began, self->executor_,
        [self, found = std::move(found).value()]() mutable { self->OnFound(std::move(found)); });
  });
}

void RegionGc::OnFound(mvcc::GcScanResult found) {
  progress_.scanned += found.scanned_records;
  progress_.above += found.recent_records;
  next_ = std::move(found.next);
  at_end_ = next_.empty();
  found_ = std::move(found.keys);
  RUTILE_SOMETIMES(!at_end_, "store: a GC scan takes more than one batch");
  const bool removes_deletion = std::ranges::any_of(found_, [](const mvcc::KeyGarbage& key) {
    return std::ranges::any_of(key.records, &mvcc::GarbageRecord::is_latest_delete);
  });
  if (!removes_deletion || !request_.confirm) return RemoveNextBatch();
  request_.confirm([self = shared_from_this()](bool is_confirmed) {
    if (!is_confirmed) return self->Finish(store::RegionError(store::StaleCommand()));
    self->executor_.Post([self] { self->RemoveNextBatch(); });
  });
}

void RegionGc::RemoveNextBatch() {
  if (found_.empty()) {
    if (at_end_) return Finish(TxnScheduler::Finished());
    // Pause, so that client requests take priority.
    return executor_.PostAfter(options_.pause,
                               [self = shared_from_this()] { self->ScanNextBatch(); });
  }
  TxnScheduler::Plan plan;
  std::vector<std::string> keys;
  std::size_t budget = options_.remove_records;
  std::size_t removed = 0;
  while (!found_.empty() && budget > 0 && plan.changes.size_bytes() < kMaxRemovalBytes) {
    std::vector<mvcc::GarbageRecord>& records = found_.back().records;
    const std::size_t fitting = 1 + kMaxRemovalBytes / (1 + found_.back().key.size());
    const std::size_t count = std::min({budget, fitting, records.size()});
    RUTILE_SOMETIMES(count < records.size(),
                     "store: GC removes the versions of one key in several commands");
    const auto oldest = records.end() - static_cast<std::ptrdiff_t>(count);
    mvcc::RemoveGarbage({.key = found_.back().key, .records = {oldest, records.end()}},
                        &plan.changes);
    keys.push_back(found_.back().key);
    const bool has_range = std::any_of(oldest, records.end(),
                                       [](const auto& record) { return record.is_latest_delete; });
    records.erase(oldest, records.end());
    removed += count;
    budget -= std::min(budget, count + (has_range ? kRemovalsPerRangeDeletion - 1 : 0));
    if (records.empty()) found_.pop_back();
  }
  scheduler_.Run(
      header_, std::move(keys),
      [plan = std::move(plan)](mvcc::Reader&) mutable -> Result<TxnScheduler::Plan> {
        return std::move(plan);
      },
      [self = shared_from_this(), removed](TxnScheduler::Completion result) {
        if (!std::holds_alternative<TxnScheduler::Finished>(result))
          return self->Finish(std::move(result));
        self->executor_.Post([self, removed] {
          self->progress_.removed += removed;
          self->RemoveNextBatch();
        });
      });
}

void RegionGc::Finish(TxnScheduler::Completion result) {
  executor_.Post([self = shared_from_this(), result = std::move(result)]() mutable {
    self->done_({.progress = self->progress_, .result = std::move(result)});
  });
}

}  // namespace rutile::kv
