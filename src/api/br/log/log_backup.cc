#include "api/br/log/log_backup.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/diagnostics/event.h"
#include "base/printable.h"
#include "placement/tso/timekeeper.h"
#include "placement/tso/timestamp_lead.h"

namespace rutile::br {
namespace {

// This service safe point keeps a task resumable that a store has paused.
constexpr char kPauseGuardService[] = "log-backup-pause-guard";
constexpr std::uint64_t kPauseGuardSeconds = std::uint64_t{24} * 3600;
constexpr char kOutageProblem[] = "br_log_failing";
constexpr char kStalledProblem[] = "br_log_stalled";
constexpr std::size_t kMaxLogErrorBytes = 512;
// A failed flush is repeated after at most this time.
constexpr Duration kFlushRetryInterval = Seconds(5);

}  // namespace

LogBackup::LogBackup(const Options& options, Deps deps)
    : options_(options),
      deps_(std::move(deps)),
      // `br log status` derives its rate from the sum.
      rows_(deps_.metrics.AddHistogram("tikv_log_backup_handle_kv_batch",
                                       "Rows in each batch that BR's log backup has received.",
                                       Buckets::Exponential(1, 16, 4))),
      checkpoint_seconds_(deps_.metrics.AddGauge(
          "rutile_br_log_checkpoint_timestamp_seconds",
          "Unix time of the global checkpoint of BR's log backup, or 0 without a task.")) {}

void LogBackup::Start() {
  deps_.executor.PostAfter(options_.poll_interval,
                           [self = shared_from_this()] { self->BeginRound(); });
}

void LogBackup::FlushNow(FlushDone done) {
  deps_.executor.Post([self = shared_from_this(), done = std::move(done)]() mutable {
    self->waiting_.push_back(std::move(done));
  });
}

void LogBackup::ReadPlacement(UniqueFunction<void(const View&)> then) {
  deps_.node.placement().CurrentView(
      [self = shared_from_this(), then = std::move(then)](View view) mutable {
        self->deps_.executor.Post(
            [self, then = std::move(then), view = std::move(view)]() mutable { then(view); });
      });
}

void LogBackup::BeginRound() {
  flushing_ = std::exchange(waiting_, {});
  const auto state = deps_.node.placement().View();
  const bool is_idle = flushing_.empty() && !LogTask::Find(state->etcd) &&
                       !state->service_safe_points.contains(kPauseGuardService);
  if (is_idle) return OnTaskRead(state);
  ReadPlacement([this](const View& view) { OnTaskRead(view); });
}

void LogBackup::OnTaskRead(const View& view) {
  if (!view.ok()) return EndRound({}, view.status());
  const placement::State& state = *view.value();
  const std::optional<LogTask> task = LogTask::Find(state.etcd);
  ReportTask(task);
  if (run_ && (!task || task->id() != run_->task || task->is_paused())) EndRun();
  const auto guard = state.service_safe_points.find(kPauseGuardService);
  if (guard != state.service_safe_points.end() &&
      (!task || (run_ && task->GlobalCheckpoint().value() > guard->second.safe_point))) {
    HoldGc({}, /*seconds=*/0);
  }
  if (!task) return EndRound({}, {});
  if (task->is_paused()) {
    return EndRound(task->name(), Status(Code::kFailedPrecondition, "the task is paused"));
  }
  if (!run_) {
    run_ = Run{.task = task->id(), .last_flush = Now()};
    run_->fatal = BeginRun(*task);
  }
  if (run_->fatal.ok()) run_->fatal = run_->feed->Update(task->GlobalCheckpoint());
  run_->fatal.ok() ? Work(*task) : PauseTask(*task);
}

void LogBackup::Work(const LogTask& task) {
  Duration interval = options_.flush_interval();
  if (run_->failing_since) interval = std::min(interval, kFlushRetryInterval);
  if (flushing_.empty() && Now() < run_->last_flush + interval) {
    return EndRound({}, run_->failing_since ? Status() : TrackOutage(SaveGlobalCheckpoint(task)));
  }
  run_->last_flush = Now();
  Status status = Flush();
  if (status.ok()) status = SaveGlobalCheckpoint(task);
  if (!TrackOutage(status).ok()) return EndRound(task.name(), status);
  run_->feed->Resume();
  ReadPlacement([this, task, progress = run_->feed->Progress()](const View& view) mutable {
    if (!view.ok()) return EndRound(task.name(), view.status());
    const std::optional<LogTask> current = LogTask::Find(view.value()->etcd);
    if (!current || current->id() != task.id()) {
      return EndRound(task.name(), Status(Code::kFailedPrecondition, "the task was stopped"));
    }
    deps_.publish(task.id(), std::move(progress));
    EndRound(task.name(), {});
  });
}

void LogBackup::EndRound(const std::string& task, const Status& status) {
  for (FlushDone& done : std::exchange(flushing_, {})) done(task, status);
  Start();
}

Status LogBackup::BeginRun(const LogTask& task) {
  store::RegionAccess& store = deps_.node.regions();
  RUTILE_RETURN_IF_ERROR(LogUploader::Check(task));
  RUTILE_ASSIGN_OR_RETURN(auto storage, deps_.open(task.info().storage()));
  RUTILE_EVENT(store.logger(), kInfo, kBackup, "BR log backup started on this node", "requested",
               {"location", Printable(storage->location())},
               {"timestamp", ToString(task.GlobalCheckpoint())});
  run_->uploader = std::make_unique<LogUploader>(task, store.id(), std::move(storage));
  run_->feed = std::make_shared<LeaderFeed>(
      LeaderFeed::Deps{.feeds = deps_.node.feeds(),
                       .store = store,
                       .executor = deps_.executor,
                       .ranges = task.Ranges(),
                       .on_rows = std::bind_front(&LogBackup::OnRows, this)});
  return {};
}

void LogBackup::EndRun() {
  if (run_->feed != nullptr) run_->feed->Close();
  run_.reset();
  deps_.node.problems().Clear(kOutageProblem);
}

bool LogBackup::OnRows(const feed::Rows& rows) {
  std::uint64_t added = 0;
  for (const feed::Row& row : rows.rows) {
    if (run_->uploader->Add(rows.id.region, row)) ++added;
  }
  rows_.Observe(added);
  return run_->uploader->buffered_bytes() < options_.flush_bytes ||
         (!run_->failing_since && TrackOutage(Flush()).ok());
}

Status LogBackup::Flush() {
  return run_->uploader->Flush(run_->feed->Progress(), deps_.node.cluster_clock().WallMillis());
}

// If the etcd write fails, a later round repeats both writes.
Status LogBackup::SaveGlobalCheckpoint(const LogTask& task) {
  const StoreId store = deps_.node.regions().id();
  if (task.SavedCheckpoint(store) >= task.GlobalCheckpoint()) return {};
  RUTILE_RETURN_IF_ERROR(run_->uploader->SaveGlobalCheckpoint(task.GlobalCheckpoint()));
  deps_.node.placement().Execute(placement::EtcdCommand(task.MarkCheckpointAsSaved(store)),
                                 [](const auto&) {});
  return {};
}

Status LogBackup::TrackOutage(Status status) {
  if (status.ok()) {
    if (std::exchange(run_->failing_since, {})) deps_.node.problems().Clear(kOutageProblem);
    return status;
  }
  if (!run_->failing_since) {
    run_->failing_since = Now();
    RUTILE_EVENT(deps_.node.regions().logger(), kWarn, kBackup, "BR log backup cannot upload",
                 Printable(status.message(), kMaxLogErrorBytes));
  }
  if (Now() - *run_->failing_since >= options_.max_outage) run_->fatal = status;
  deps_.node.problems().Set(
      kOutageProblem,
      {.kind = kOutageProblem,
       .severity = Problem::Severity::kWarning,
       .what = fmt::format("node {} cannot write BR's log backup: {}", deps_.node.identity().name,
                           Printable(status.message(), kMaxLogErrorBytes)),
       .action = "repair the storage; the node retries for 30 minutes, and then pauses the task"});
  return status;
}

void LogBackup::PauseTask(const LogTask& task) {
  ::backup::StreamBackupError error;
  error.set_store_id(deps_.node.regions().id().value());
  error.set_happen_at(deps_.node.cluster_clock().WallMillis());
  error.set_error_code("KV:LogBackup:Other");
  error.set_error_message(Printable(run_->fatal.message(), kMaxLogErrorBytes));
  HoldGc(task.GlobalCheckpoint(), kPauseGuardSeconds);
  auto finish = [self = shared_from_this(), name = task.name(),
                 reason = error.error_message()](bool is_paused) {
    self->EndRound(name, self->run_->fatal);
    if (!is_paused) return;
    RUTILE_EVENT(self->deps_.node.regions().logger(), kError, kBackup,
                 "BR log backup paused by this node", reason);
    self->EndRun();
  };
  deps_.node.placement().Execute(placement::EtcdCommand(task.Pause(error)),
                                 [&executor = deps_.executor, finish](const auto& result) {
                                   executor.Post(std::bind_front(finish, result.ok()));
                                 });
}

void LogBackup::HoldGc(mvcc::Timestamp checkpoint, std::uint64_t seconds) {
  placement::Placement& placement = deps_.node.placement();
  const Clock& clock = placement.timekeeper().trusted_clock();
  placement.Execute(
      placement::SetServiceSafePoint{
          .service = kPauseGuardService,
          .point = {checkpoint.value(), seconds == 0 ? 0 : clock.WallMillis() / 1000 + seconds},
          .now_seconds = clock.ExpirySeconds()},
      [](const auto&) {});
}

void LogBackup::ReportTask(const std::optional<LogTask>& task) {
  const std::uint64_t seconds = task ? mvcc::PhysicalMillis(task->GlobalCheckpoint()) / 1000 : 0;
  checkpoint_seconds_.Set(static_cast<std::int64_t>(seconds));
  const std::uint64_t tso_ms =
      placement::ReadTimestampLead(*deps_.node.placement().View()->settings)
          .ToPhysical(deps_.node.cluster_clock().ExpirySeconds() * 1000);
  const bool is_late = tso_ms / 1000 > seconds + options_.max_lag_seconds;
  if (!task || !deps_.node.placement().IsLeader() || !(is_late || task->is_paused())) {
    return deps_.node.problems().Clear(kStalledProblem);
  }
  deps_.node.problems().Set(
      kStalledProblem,
      {.kind = kStalledProblem,
       .severity = Problem::Severity::kWarning,
       .what = task->is_paused() ? "BR's log backup is paused"
                                 : "BR's log backup lags by more than ten minutes",
       .action =
           task->is_paused()
               ? "see `br log status`, and run `br log resume` before GC passes its checkpoint"
               : "check that TiDB runs, which advances it, and look for long transactions"});
}

}  // namespace rutile::br
