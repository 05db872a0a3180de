#include "cmd/backup/log_backup_loop.h"

#include <fmt/core.h>

#include <algorithm>
#include <thread>
#include <vector>

#include "transfer/backup/progress_records.h"

namespace rutile::cmd {
namespace {

constexpr Duration kInitialRetryBackoff = Seconds(1);
constexpr Duration kMaxRetryBackoff = Seconds(30);

}  // namespace

Status LogBackupLoop::Run() {
  Duration backoff = kInitialRetryBackoff;
  bool was_waiting = false;
  while (true) {
    const Result<std::optional<BackupManifest>> segment = Attempt();
    if (segment.ok()) {
      if (was_waiting) options_.on_note("the log backup has resumed");
      if (segment.value()) RUTILE_RETURN_IF_ERROR(options_.on_segment(*segment.value()));
      if (options_.once) return {};
      backoff = kInitialRetryBackoff;
      AwaitNextCheckpoint();
    } else {
      if (!ShouldRetry(segment.status())) return segment.status();
      log_backup_.CloseFeeds();  // An error that they meet during the outage would be stale.
      const Duration pause = std::min(options_.interval, backoff);
      backoff = std::min(2 * backoff, kMaxRetryBackoff);
      ReportWait(segment.status(), pause);
      std::this_thread::sleep_for(pause);
    }
    was_waiting = !segment.ok();
  }
}

void LogBackupLoop::AwaitNextCheckpoint() const {
  constexpr Duration kPollInterval = Milliseconds(50);
  Instant due = next_segment_at_;
  if (log_backup_.has_feeds()) due = std::min(due, clock_.Now() + options_.checkpoint_interval);
  while (clock_.Now() < due && !log_backup_.IsBacklogged()) {
    std::this_thread::sleep_for(kPollInterval);
  }
}

Result<std::optional<BackupManifest>> LogBackupLoop::Attempt() {
  ReloadClientFiles();
  waiting_for_ = "the cluster";
  // The short timeout lets the next attempt pick up a certificate that was replaced too late.
  RUTILE_RETURN_IF_ERROR(cluster_.Ping());
  RUTILE_RETURN_IF_ERROR(log_backup_.RenewBarrier());
  waiting_for_ = "its next segment in " + repository_.storage().location();
  if (log_backup_.checkpoint() == 0) {
    RUTILE_RETURN_IF_ERROR(log_backup_.Begin());
    RecordCheckpoint();
  }
  RUTILE_RETURN_IF_ERROR(CheckLocationIsPresent());
  const bool must_seal = !last_segment_ || clock_.Now() >= next_segment_at_;
  RUTILE_ASSIGN_OR_RETURN(std::optional<BackupManifest> segment, log_backup_.Advance(must_seal));
  if (segment) {
    last_segment_ = backup::Segment{.since = segment->since(), .until = segment->timestamp()};
    next_segment_at_ = clock_.Now() + options_.interval;
  }
  RecordCheckpoint();
  return segment;
}

void LogBackupLoop::ReloadClientFiles() {
  const Result<bool> reloaded = files_.ReloadIfChanged(
      [this](const client::ClientOptions& options) { return cluster_.Reconnect(options); });
  if (!reloaded.ok()) {
    options_.on_note(
        "warning: the certificate or token files have changed, but the old ones stay in use "
        "until the new ones work: " +
        std::string(reloaded.status().message()));
  } else if (reloaded.value()) {
    log_backup_.CloseFeeds();
    options_.on_note("reconnected with the new certificate or token files");
  }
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
                "lost, run `rutile backup create` for this location");
}

void LogBackupLoop::RecordCheckpoint() {
  const Status recorded = backup::RecordLogCheckpoint(cluster_, repository_.storage().location(),
                                                      log_backup_.checkpoint());
  if (!recorded.ok()) {
    options_.on_note("warning: the cluster's metrics will not show this checkpoint: " +
                     std::string(recorded.message()));
  }
}

bool LogBackupLoop::ShouldRetry(const Status& error) const {
  const Code code = error.code();
  if (options_.once || code == Code::kOutOfRange) return false;
  return last_segment_ || code == Code::kUnavailable || code == Code::kDeadlineExceeded ||
         code == Code::kResourceExhausted || code == Code::kIoError;
}

void LogBackupLoop::ReportWait(const Status& error, Duration pause) const {
  std::string line = "warning: the log backup is waiting for " + waiting_for_ + ": " +
                     std::string(error.message()) + " (";
  if (const std::uint64_t checkpoint = log_backup_.checkpoint(); checkpoint != 0) {
    line += "complete up to " + backup::FormatTimestamp(checkpoint) + ", ";
  }
  options_.on_note(fmt::format("{}next attempt in {} s)", line, ToMilliseconds(pause) / 1000));
}

}  // namespace rutile::cmd
