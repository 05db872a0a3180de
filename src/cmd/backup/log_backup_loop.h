#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "backup/cluster.h"
#include "backup/log_backup.h"
#include "backup/repository/repository.h"
#include "base/status.h"
#include "base/time.h"
#include "cmd/backup/client_files.h"

namespace rutile::cmd {

// Runs a log backup for as long as the process lives.
//
// A failed attempt is repeated from the same checkpoint, and each attempt first renews the GC
// barrier, so an outage of the storage leaves no gap however long it lasts. Until the first segment
// is written, only errors that pass by themselves are retried, so that a wrong configuration fails
// at once. After that, every error is retried except for the loss of commits to GC.
//
// Not thread-safe.
class ArchiveLoop {
 public:
  struct Options {
    Duration every = Seconds(60);
    bool once = false;  // Makes a single attempt.
    // An error from this callback ends the loop.
    std::function<Status(const BackupManifest&)> on_segment = {};
    std::function<void(const std::string&)> on_note = {};
  };

  // The references must outlive the loop.
  ArchiveLoop(backup::Archive& archive, backup::Cluster& cluster, backup::Repository& repository,
              ClientFiles& files, Options options)
      : archive_(archive),
        cluster_(cluster),
        repository_(repository),
        files_(files),
        options_(std::move(options)) {}

  Status Run();

 private:
  Result<BackupManifest> Attempt();
  void ReloadClientFiles();
  Status CheckLocationIsPresent();
  void SetCheckpoint(std::uint64_t timestamp);
  bool ShouldRetry(const Status& error) const;
  void ReportWait(const Status& error, Duration pause) const;

  backup::Archive& archive_;
  backup::Cluster& cluster_;
  backup::Repository& repository_;
  ClientFiles& files_;
  const Options options_;
  // The log backup has all commits up to this timestamp. Unset until Archive::Begin() succeeds.
  std::optional<std::uint64_t> checkpoint_;
  std::optional<backup::Segment> last_segment_;  // The last one that this process wrote.
  std::string waiting_for_;                      // What the current step of Attempt() needs.
};

}  // namespace rutile::cmd
