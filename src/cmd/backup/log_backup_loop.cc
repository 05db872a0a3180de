#include "cmd/backup/log_backup_loop.h"

#include <fmt/core.h>

#include <algorithm>
#include <thread>
#include <vector>

#include "backup/progress_records.h"

namespace rutile::cmd {
namespace {

constexpr Duration kInitialRetryBackoff = Seconds(1);
constexpr Duration kMaxRetryBackoff = Seconds(30);

}  // namespace

Status LogBackupLoop::Run() {
  Duration backoff = kInitialRetryBackoff;
  bool was_waiting = false;
  while (true) {
    const Result<BackupManifest> segment = Attempt();
    Duration pause = options_.interval;
    if (segment.ok()) {
      if (was_waiting) options_.on_note("the log backup has resumed");
      RUTILE_RETURN_IF_ERROR(options_.on_segment(segment.value()));
      if (options_.once) return {};
      backoff = kInitialRetryBackoff;
    } else {
      if (!ShouldRetry(segment.status())) return segment.status();
      pause = std::min(pause, backoff);
      backoff = std::min(2 * backoff, kMaxRetryBackoff);
      ReportWait(segment.status(), pause);
    }
    was_waiting = !segment.ok();
    std::this_thread::sleep_for(pause);
  }
}

Result<BackupManifest> LogBackupLoop::Attempt() {
  ReloadClientFiles();
  waiting_for_ = "the cluster";
  // The short timeout lets the next attempt pick up a certificate that was replaced too late.
  RUTILE_RETURN_IF_ERROR(cluster_.Ping());
  RUTILE_RETURN_IF_ERROR(log_backup_.RenewBarrier());
  waiting_for_ = "its next segment in " + repository_.storage().location();
  if (!checkpoint_) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t start, log_backup_.Begin());
    SetCheckpoint(start);
  }
  RUTILE_RETURN_IF_ERROR(CheckLocationIsPresent());
  RUTILE_ASSIGN_OR_RETURN(BackupManifest segment, log_backup_.AddSegment());
  last_segment_ = backup::Segment{.since = segment.since(), .until = segment.timestamp()};
  SetCheckpoint(segment.timestamp());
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

void LogBackupLoop::SetCheckpoint(std::uint64_t timestamp) {
  checkpoint_ = timestamp;
  const Status recorded =
      backup::RecordLogCheckpoint(cluster_, repository_.storage().location(), timestamp);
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
  if (checkpoint_) line += "complete up to " + backup::FormatTimestamp(*checkpoint_) + ", ";
  options_.on_note(fmt::format("{}next attempt in {} s)", line, ToMilliseconds(pause) / 1000));
}

}  // namespace rutile::cmd
