#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "base/time.h"
#include "cmd/backup/client_files.h"
#include "env/posix/posix_clock.h"
#include "job/cluster.h"
#include "transfer/log_backup/log_backup.h"
#include "transfer/repository/repository.h"

namespace rutile::cmd {

// Runs a log backup until the process exits.
//
// A failed attempt is retried from the same checkpoint, and each attempt first renews the GC
// barrier, so a storage outage of any length leaves no gap. Until the first segment is written,
// only transient errors are retried, so that a wrong configuration fails immediately. After that,
// every error is retried except for the loss of commits to GC.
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
  };

  // The references must outlive the loop.
  LogBackupLoop(backup::LogBackup& log_backup, backup::Cluster& cluster,
                backup::Repository& repository, ClientFiles& files, Options options)
      : log_backup_(log_backup),
        cluster_(cluster),
        repository_(repository),
        files_(files),
        options_(std::move(options)) {}

  // Returns OK only if Options::once is set. Otherwise it runs until an error that is not retried.
  Status Run();

 private:
  // Advances the checkpoint. Returns the segment that it has sealed, if any.
  Result<std::optional<BackupManifest>> Attempt();
  // Waits until the next checkpoint is due.
  void AwaitNextCheckpoint() const;
  void ReloadClientFiles();
  Status CheckLocationIsPresent();
  void RecordCheckpoint();
  bool ShouldRetry(const Status& error) const;
  void ReportWait(const Status& error, Duration pause) const;

  backup::LogBackup& log_backup_;
  backup::Cluster& cluster_;
  backup::Repository& repository_;
  ClientFiles& files_;
  const Options options_;
  const posix::PosixClock clock_;
  Instant next_segment_at_ = {};
  std::optional<backup::Segment> last_segment_;  // The last segment that this process wrote.
  // The resource that the current step of Attempt() needs, for the warning if it fails.
  std::string waiting_for_;
};

}  // namespace rutile::cmd
