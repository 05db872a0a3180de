#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "base/time.h"
#include "job/cluster.h"
#include "transfer/log_backup/log_backup.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {

// Runs a log backup until it is interrupted.
//
// A failed attempt is retried from the same checkpoint, and each attempt first renews the GC
// barrier, so a storage outage of any length leaves no gap. Until the first segment is written,
// only transient errors are retried, so that a wrong configuration fails immediately. After that,
// every error is retried except for the loss of commits to GC, and of the cluster itself.
//
// Not thread-safe.
class LogBackupLoop {
 public:
  struct Options {
    Duration interval = Seconds(60);  // The time between two segments.
    // The time between two checkpoints within a segment, if the cluster has change feeds.
    Duration checkpoint_interval = Seconds(3);
    bool once = false;  // If true, the loop makes a single attempt.
    // An error from this callback ends the loop.
    std::function<Status(const BackupManifest&)> on_segment = {};
    std::function<void(const std::string&)> on_note = {};
    std::function<void(const Status&)> on_attempt = [](const Status&) {};
  };

  // The references must outlive the loop.
  LogBackupLoop(LogBackup& log_backup, job::Cluster& cluster, Repository& repository,
                Options options)
      : log_backup_(log_backup),
        cluster_(cluster),
        repository_(repository),
        options_(std::move(options)) {}

  // Returns an error that is not retried. An interruption is an error only with Options::once.
  Status Run();
  // Returns whether the error of Run() only says that another process has ended the log backup.
  bool was_ended() const { return was_ended_; }

 private:
  // Advances the checkpoint. Returns the segment that it has sealed, if any.
  Result<std::optional<BackupManifest>> Attempt();
  // Waits until the next checkpoint is due.
  void AwaitNextCheckpoint() const;
  Status CheckLocationIsPresent();
  // Fails if another process has ended the log backup.
  Status CheckIsWanted();
  void RecordCheckpoint();
  void RecordRestorableRange();
  bool ShouldRetry(const Status& error) const;
  void ReportWait(const Status& error, Duration pause) const;

  LogBackup& log_backup_;
  job::Cluster& cluster_;
  Repository& repository_;
  const Options options_;
  Instant next_segment_at_ = {};
  bool has_recorded_ = false;
  bool is_ended_ = false;  // The checkpoint that this process recorded has been removed.
  bool was_ended_ = false;
  std::optional<Segment> last_segment_;  // The last segment that this process wrote.
  // The resource that the current step of Attempt() needs, for the warning if it fails.
  std::string waiting_for_;
};

}  // namespace rutile::backup
