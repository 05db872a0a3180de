#pragma once

#include <cstdint>
#include <vector>

#include "transfer/repository/bulk_changes.h"
#include "transfer/repository/repository.h"
#include "transfer/restore/restore.h"

namespace rutile::backup {

// The backup to restore, the log segments to replay after it, and the timestamps at which to stop.
struct RestorePlan {
  BackupManifest backup = {};
  std::vector<BackupManifest> segments = {};
  std::vector<RewriteRule> selected = {};  // Only the source ranges of these rules are final.
  std::uint64_t at = 0;
  std::uint64_t raw_at = 0;  // It equals `at` if raw keys are replayed, and else the backup's id.
  // The range deletions after the backup, for transactional and for raw keys. A restore replays
  // them by leaving out the versions that they have removed.
  RangeDeletions deletions = {};
  RangeDeletions raw_deletions = {};
};

// Plans a restore into a cluster of API version `target`, without touching that cluster. Returns
// kOutOfRange if the location does not cover the requested time for the selected keys.
Result<RestorePlan> PlanRestore(Repository& repository, codec::ApiVersion target,
                                const RestoreOptions& options);

}  // namespace rutile::backup
