#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "job/cluster.h"
#include "job/gc_barrier.h"
#include "job/work.h"
#include "transfer/log_backup/commit_export.h"
#include "transfer/log_backup/feed_copier.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {

// Returns the service name of the GC barrier that a log backup to `location` holds.
std::string LogBackupBarrierOf(const std::string& location);

// The log backup, which enables point-in-time recovery (PITR). Each call of Advance() copies the
// changes since the checkpoint, and a GC barrier keeps the versions that the next call needs.
//
// The changes come from the change feed. Transactional commits are exported by a scan instead if
// the cluster has no feeds, or if a transaction or a backlog is too large for the feed's buffer.
// Raw keys are copied while they have history, and the other periods are recorded as being without
// it.
//
// Not thread-safe: one thread uses it at a time.
class LogBackup {
 public:
  struct Options {
    // The TTL of the GC barrier: how long after a checkpoint the cluster keeps the commits for the
    // next one.
    Duration keep = Seconds(std::int64_t{6} * 3600);
    std::uint64_t span_bytes = std::uint64_t{8} << 20;
    std::size_t buffer_bytes = std::size_t{256} << 20;  // The memory that each feed sorts in.
    job::WorkOptions work = {};
  };

  // `cluster` and `repository` must outlive this object.
  LogBackup(job::Cluster& cluster, Repository& repository, Options options)
      : cluster_(cluster),
        repository_(repository),
        options_(std::move(options)),
        export_(cluster, options_.span_bytes, options_.work) {}

  // Chooses the checkpoint from which to continue, and sets the GC barrier there. It is the first
  // of these that GC has not passed: the end of the log, the timestamp of the newest backup, that
  // of a running backup, and the current time.
  Status Begin();
  // Moves the checkpoint to the current timestamp. Returns the segment that it has sealed, which it
  // does if `must_seal` or if the open segment is large. It may be retried after an error, but
  // after kOutOfRange or kNotFound, Begin() must be called first.
  Result<std::optional<BackupManifest>> Advance(bool must_seal);
  // Removes the GC barrier and the recorded checkpoint. Returns kNotFound if the cluster has
  // neither.
  Status End(bool is_dry_run);
  // Makes the cluster keep the commits after the checkpoint for another `Options::keep`. It does
  // not use the storage. Before Begin(), it renews the barrier of an earlier run, if there is one.
  Status RenewBarrier();
  // Makes the next Advance() open new feeds.
  void CloseFeeds();

  // The location has all changes up to this timestamp. It is zero before Begin().
  std::uint64_t checkpoint() const { return checkpoint_.timestamp(); }
  // The same with its summary of the gaps. The location's file may be older.
  const BackupManifest& checkpoint_manifest() const { return checkpoint_; }
  // It is false while each Advance() has to scan because the cluster has no change feeds, or has to
  // seal a segment because the storage does not replace files.
  bool is_advance_cheap() const { return has_feeds_ && can_replace_files_; }
  // Keeps the feeds flowing. Returns false if one has to wait for the next Advance().
  bool ReadAhead();

 private:
  // Creates the copiers for the keys of `backup`, or for all keys if it is null.
  void ChooseScope(const BackupManifest* backup);
  // Tries `candidates`, then a backup after `newest_backup`, and then the current time.
  Result<std::uint64_t> SetFirstBarrier(const std::vector<std::uint64_t>& candidates,
                                        std::uint64_t newest_backup);
  // Sets the GC barrier. Returns false if GC has passed `timestamp`.
  Result<bool> TryHold(std::uint64_t timestamp);
  Result<std::optional<BackupManifest>> TryAdvance(bool must_seal);
  // Saves the cluster's state under the timestamp of `header` if it has changed.
  Status SaveClusterState(BackupManifest* header);
  Status OpenTransactionalFeed();
  Status CopyTransactional(SegmentWriter& writer);
  // Opens the raw feed as early in [checkpoint(), until] as the history allows, if it does at all.
  // Returns the timestamp up to which there is no history.
  Result<std::uint64_t> OpenRawFeed(std::uint64_t until);
  Status CopyRaw(SegmentWriter& writer);
  // Tells the operator when raw keys begin or cease to be covered.
  void ReportRawCoverage(bool is_covered);

  job::Cluster& cluster_;
  Repository& repository_;
  const Options options_;
  CommitExport export_;
  job::GcBarrier barrier_{cluster_, LogBackupBarrierOf(repository_.storage().location()),
                          options_.keep, job::IgnoreNote};
  std::optional<FeedCopier> transactional_;  // It is set by Begin().
  std::optional<FeedCopier> raw_;            // It is unset if the backups have no raw keys.
  BackupManifest checkpoint_;                // SegmentWriter::Open() continues from it.
  bool has_feeds_ = true;
  bool can_replace_files_ = true;
  std::optional<std::string> saved_state_;  // The state that Begin() has found in the location.
  std::string state_version_;  // The version of the newest state that the location has.
  std::uint64_t state_timestamp_ = 0;
  std::optional<bool> covers_raw_;  // What the operator was last told.
};

}  // namespace rutile::backup
