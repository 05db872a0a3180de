#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "backup/cluster.h"
#include "backup/repository/repository.h"
#include "backup/work.h"

namespace rutile::backup {

// The log backup, which enables point-in-time recovery (PITR). Each call of AddSegment() copies the
// transactional commits since the previous segment, and a GC barrier keeps the versions that the
// next segment needs. Raw keys have no versions, so only snapshot backups contain them.
//
// Not thread-safe: one thread uses it at a time.
class LogBackup {
 public:
  struct Options {
    // The TTL of the GC barrier: how long after a segment the cluster keeps the commits for the
    // next one.
    Duration keep = Seconds(std::int64_t{6} * 3600);
    std::uint64_t span_bytes = std::uint64_t{8} << 20;
    WorkOptions work = {};
  };

  // `cluster` and `repository` must outlive this object.
  LogBackup(Cluster& cluster, Repository& repository, Options options)
      : cluster_(cluster), repository_(repository), options_(std::move(options)) {}

  // Chooses and returns the timestamp at which the next segment starts, and sets the GC barrier
  // there. It is the first of these that GC has not passed: the end of the last segment, the
  // timestamp of the newest backup, and the current time.
  Result<std::uint64_t> Begin();
  // Writes a segment with all commits up to the current timestamp. It may be retried after an
  // error, but after kOutOfRange or kNotFound, Begin() must be called first.
  Result<BackupManifest> AddSegment();
  // Removes the GC barrier. Returns kNotFound if the cluster has none for this location.
  Status End();
  // Makes the cluster keep the commits for the next segment for another `Options::keep`. It does
  // not use the storage. Before Begin(), it renews the barrier of an earlier run, if there is one.
  Status RenewBarrier();

 private:
  // Maps the serialized range of an export request to the token (ExportResponse::mark) that the
  // node returned for it. A node skips the scan if the token shows that the region is unchanged.
  using ChangeTokens = std::map<std::string, std::string>;

  // Returns the name of the GC barrier, which is derived from the location.
  std::string BarrierService() const;
  // Removes what a failed attempt has written, as far as the storage allows. Prune does the rest.
  void Discard(const BackupManifest& segment);
  Status CopyCommits(const BackupRange& range, WorkRunner& work, BackupManifest* segment,
                     ChangeTokens* change_tokens);

  Cluster& cluster_;
  Repository& repository_;
  const Options options_;
  BackupRange scope_;
  std::uint64_t since_ = 0;  // The next segment has the commits after this timestamp.
  // Set while the next segment does not continue an earlier one; see BackupManifest.
  std::optional<std::uint64_t> previous_end_;
  ChangeTokens change_tokens_;  // The tokens from the segment that ended at `since_`.
  std::mutex mutex_;            // Guards the manifest and the tokens that a segment's jobs fill.
};

}  // namespace rutile::backup
