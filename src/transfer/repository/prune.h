#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "job/work.h"
#include "transfer/repository/file_check.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {

struct PruneOptions {
  std::size_t keep = 1;  // The number of backups to keep. REQUIRES: at least 1.
  // It also keeps the backups that a restore to this timestamp or a later one needs.
  std::uint64_t keep_since = UINT64_MAX;
  bool keeps_unfinished = false;
  bool allows_empty = false;                 // Allows removing the last backups that have keys.
  bool is_dry_run = false;                   // Only counts what it would remove.
  CheckDepth check = CheckDepth::kChecksum;  // Applies to the backups that are kept.
  job::WorkOptions work = {};
};

// Counts what Prune() removed.
struct PruneResult {
  std::size_t backups = 0;
  std::size_t segments = 0;
  std::size_t files = 0;
  bool unfinished = false;
};

// Returns how many of the oldest `backups`, which are in order, Prune() would remove.
std::size_t CountExpired(const std::vector<std::uint64_t>& backups, const PruneOptions& options);

// Removes all but the newest backups, the files and log segments that only the others need, and
// whatever failed or killed runs have left. It locks the location, but a log backup may run
// concurrently. If it is interrupted, the next run finishes the work.
//
// Returns kNotFound if there is no backup and nothing to remove. Returns kCorruption, and removes
// nothing, if it would remove backups although none of those that it keeps is intact.
Result<PruneResult> Prune(Repository& repository, const PruneOptions& options);

}  // namespace rutile::backup
