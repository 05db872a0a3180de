#include "transfer/log_backup/log_backup_loop.h"

#include <fmt/core.h>

#include <algorithm>
#include <vector>

#include "job/retry.h"
#include "transfer/backup/progress_records.h"

namespace rutile::backup {

Status LogBackupLoop::Run() {
  job::Process& process = cluster_.process();
  Backoff backoff(Seconds(1), std::min(options_.interval, Seconds(30)));
  bool was_waiting = false;
  while (process.CheckStop().ok()) {
    const Result<std::optional<BackupManifest>> segment = Attempt();
    options_.on_attempt(segment.status());
    if (segment.ok()) {
      if (was_waiting) options_.on_note("the log backup has resumed");
      if (segment.value()) RUTILE_RETURN_IF_ERROR(options_.on_segment(*segment.value()));
      if (options_.once) return {};
      backoff.Reset();
      AwaitNextCheckpoint();
    } else if (process.CheckStop().ok()) {
      if (!ShouldRetry(segment.status())) return segment.status();
      log_backup_.CloseFeeds();  // An error that they meet during the outage would be stale.
      ReportWait(segment.status(), backoff.Next());
      static_cast<void>(process.Sleep(backoff.last()));
    }
    was_waiting = !segment.ok();
  }
  if (options_.once || log_backup_.checkpoint() == 0) return process.CheckStop();
  options_.on_note("stopped; the log backup is complete up to " +
                   FormatTimestamp(log_backup_.checkpoint()) +
                   ". Run the same command again to resume it");
  return {};
}

void LogBackupLoop::AwaitNextCheckpoint() const {
  constexpr Duration kPollInterval = Milliseconds(50);
  Instant due = next_segment_at_;
  if (log_backup_.is_advance_cheap())
    due = std::min(due, cluster_.Now() + options_.checkpoint_interval);
  while (cluster_.Now() < due && log_backup_.ReadAhead()) {
    if (!cluster_.process().Sleep(kPollInterval).ok()) return;
  }
}

Result<std::optional<BackupManifest>> LogBackupLoop::Attempt() {
  waiting_for_ = "the cluster";
  RUTILE_RETURN_IF_ERROR(cluster_.GetTimestamp(Seconds(10)).status());  // Reports an outage early.
  RUTILE_RETURN_IF_ERROR(log_backup_.RenewBarrier());
  RUTILE_RETURN_IF_ERROR(CheckIsWanted());
  waiting_for_ = "its next segment in " + repository_.storage().location();
  if (log_backup_.checkpoint() == 0) {
    RUTILE_RETURN_IF_ERROR(log_backup_.Begin());
    RecordCheckpoint();
  }
  RUTILE_RETURN_IF_ERROR(CheckLocationIsPresent());
  const bool must_seal = !last_segment_ || cluster_.Now() >= next_segment_at_;
  RUTILE_ASSIGN_OR_RETURN(std::optional<BackupManifest> segment, log_backup_.Advance(must_seal));
  if (segment) {
    last_segment_ = Segment{.since = segment->since(), .until = segment->timestamp()};
    next_segment_at_ = cluster_.Now() + options_.interval;
  }
  RecordCheckpoint();
  if (segment) RecordRestorableRange();
  return segment;
}

// An unmounted volume looks like an empty directory. Segments written there would be missing from
// the volume when it returns.
Status LogBackupLoop::CheckLocationIsPresent() {
  if (!last_segment_) return {};
  Status found = repository_.LoadSegment(*last_segment_).status();
  // Damage in an earlier segment is for `verify` to report, and no reason to stop copying.
  if (found.code() == Code::kCorruption) return {};
  if (found.code() != Code::kNotFound) return found;
  // `prune` may remove a segment that a later backup covers.
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::uint64_t> backups, repository_.Backups());
  if (!backups.empty() && backups.back() >= last_segment_->until) return {};
  return Status(Code::kUnavailable,
                "the last segment is no longer there; mount the volume again, or if the files are "
                "lost, run `rutile backup create` or `rutile backup schedule` with "
                "--start-over for this location");
}

void LogBackupLoop::RecordCheckpoint() {
  const Result<bool> had_record =
      RecordLogCheckpoint(cluster_, repository_.storage().location(), log_backup_.checkpoint());
  if (!had_record.ok()) {
    options_.on_note("warning: the cluster's metrics will not show this checkpoint: " +
                     std::string(had_record.status().message()));
  } else if (std::exchange(has_recorded_, true) && !had_record.value()) {
    is_ended_ = true;
  }
}

void LogBackupLoop::RecordRestorableRange() {
  Result<Catalog> catalog = Catalog::Load(repository_);
  if (catalog.ok()) catalog.value().checkpoint = log_backup_.checkpoint_manifest();
  const Status recorded =
      catalog.ok() ? RecordRestorable(cluster_, repository_, catalog.value()) : catalog.status();
  if (recorded.ok()) return;
  options_.on_note("warning: the cluster will not show what can be restored: " +
                   std::string(recorded.message()));
}

Status LogBackupLoop::CheckIsWanted() {
  if (!has_recorded_) return {};
  RUTILE_ASSIGN_OR_RETURN(const bool has_record,
                          HasLogCheckpoint(cluster_, repository_.storage().location()));
  if (has_record && !is_ended_) return {};
  // The error below names the time that it has reached, also if this last segment fails.
  if (CheckLocationIsPresent().ok()) static_cast<void>(log_backup_.Advance(/*must_seal=*/true));
  // The other process may have removed the barrier after this one last renewed it.
  if (Status ended = log_backup_.End(/*is_dry_run=*/false); ended.code() != Code::kNotFound)
    RUTILE_RETURN_IF_ERROR(ended);
  was_ended_ = true;
  return Status(Code::kOutOfRange, "`rutile backup archive --end` has ended this log backup at " +
                                       FormatTimestamp(log_backup_.checkpoint()));
}

bool LogBackupLoop::ShouldRetry(const Status& error) const {
  // A watch reports a commit below its resolved timestamp as corruption. A retry would skip it.
  const bool is_lost = error.code() == Code::kOutOfRange || error.code() == Code::kCorruption ||
                       client::IsOtherCluster(error);
  return !options_.once && !is_lost && (last_segment_ || job::IsTransient(error));
}

void LogBackupLoop::ReportWait(const Status& error, Duration pause) const {
  std::string line = "warning: the log backup is waiting for " + waiting_for_ + ": " +
                     std::string(error.message()) + " (";
  if (const std::uint64_t checkpoint = log_backup_.checkpoint(); checkpoint != 0) {
    line += "complete up to " + FormatTimestamp(checkpoint) + ", ";
  }
  options_.on_note(fmt::format("{}next attempt in {} s)", line, ToMilliseconds(pause) / 1000));
}

}  // namespace rutile::backup
