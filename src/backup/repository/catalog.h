#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "backup/repository/repository.h"

namespace rutile::backup {

// Lists the contents of a location. Load() reads them in an order that is safe while a log backup
// or prune runs concurrently.
struct Catalog {
  static Result<Catalog> Load(Repository& repository);

  // The newest timestamp that the log backup is known to have reached, or 0.
  std::uint64_t LogEnd() const;

  std::vector<std::uint64_t> backups = {};  // In order.
  std::vector<Segment> segments = {};       // Ordered by their ends.
  std::uint64_t checkpoint = 0;             // Zero if there is none, or if it is unreadable.
  Status checkpoint_damage = {};            // The reason why the checkpoint is unreadable, or OK.
};

// A period whose commits are in no segment, although the log backup continued after it.
struct LogGap {
  std::uint64_t since = 0;
  std::uint64_t until = 0;
  // True if segments were written and have disappeared. Otherwise the log backup was not running.
  bool is_lost = true;
  // True if the newest backup is later than the gap, so the latest state can be restored.
  bool is_before_newest_backup = false;

  std::string ToString() const;
};

// Returns the gaps from the oldest backup to the end of the log backup, in order. The time before
// the log backup's first start is a gap only until a backup follows that the log can extend.
Result<std::vector<LogGap>> FindLogGaps(Repository& repository, const Catalog& catalog);

// Returns the manifest of the newest backup that is not damaged, if there is one.
Result<std::optional<BackupManifest>> LoadNewestReadableBackup(Repository& repository,
                                                               const Catalog& catalog);

// Returns kFailedPrecondition if a cluster with another id has written to the location, or if the
// repository's keys do not match the location's encryption. The manifests are the only record of
// the owner, so locations of earlier releases have one too.
Status CheckOwner(Repository& repository, const Catalog& catalog, std::uint64_t cluster_id);

}  // namespace rutile::backup
