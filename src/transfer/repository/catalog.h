#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "transfer/repository/bulk_changes.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {

// Lists the contents of a location. Load() reads them in an order that is safe while a log backup
// or prune runs concurrently.
struct Catalog {
  static Result<Catalog> Load(Repository& repository);

  // The newest timestamp that the log backup is known to have reached, or 0.
  std::uint64_t LogEnd() const;
  // Returns `segments` and the open segment, ordered by their ends.
  std::vector<Segment> AllSegments() const;
  // Returns the manifest of one of AllSegments().
  Result<BackupManifest> LoadSegment(Repository& repository, const Segment& segment) const;

  std::vector<std::uint64_t> backups = {};  // In order.
  std::vector<Segment> segments = {};       // The sealed ones, ordered by their ends.
  BackupManifest checkpoint = {};           // Empty if there is none, or if it is unreadable.
  Status checkpoint_damage = {};            // The reason why the checkpoint is unreadable, or OK.
};

// Returns the bulk changes in all segments that are gaps. It takes them from the checkpoint's
// summary, and reads only the segments that are newer than that.
Result<BulkChanges> SummarizeGaps(Repository& repository, const Catalog& catalog);

// A period whose changes are not all in segments, although the log backup continued after it.
struct LogGap {
  std::uint64_t since = 0;
  std::uint64_t until = 0;
  // True if segments were written and have disappeared. Otherwise see `cause`.
  bool is_lost = true;
  // True if the newest backup is later than the gap, so the latest state can be restored.
  bool is_before_newest_backup = false;
  // What the log backup could not copy. If unset, it was not running.
  std::optional<BackupBulkChange> cause = {};

  std::string Reason() const;
  std::string ToString() const;
};

// Returns the gaps from the oldest backup to the end of the log backup, in order. The time before
// the log backup's first start is a gap only until a backup follows that the log can extend. Of the
// gaps that have a `cause`, only the first after each backup is returned.
Result<std::vector<LogGap>> FindLogGaps(Repository& repository, const Catalog& catalog);

// The newest period of which any timestamp can be restored.
struct RestorableRange {
  std::uint64_t from = 0;
  std::uint64_t to = 0;
  bool ends_at_gap = false;  // The log backup continues after `to`, but that cannot be restored.
};
// `gaps` is the result of FindLogGaps(). REQUIRES: there is a backup.
RestorableRange FindRestorableRange(const Catalog& catalog, const std::vector<LogGap>& gaps);

// Returns the manifest of the newest backup that is not damaged, if there is one.
Result<std::optional<BackupManifest>> LoadNewestReadableBackup(Repository& repository,
                                                               const Catalog& catalog);

// Returns kFailedPrecondition if a cluster with another id has written to the location, or if the
// repository's keys do not match the location's encryption. The manifests are the only record of
// the owner, so locations of earlier releases have one too.
Status CheckOwner(Repository& repository, const Catalog& catalog, std::uint64_t cluster_id);

}  // namespace rutile::backup
