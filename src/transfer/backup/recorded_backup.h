#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "transfer/backup/create.h"

namespace rutile::backup {

// Acts like Create(), marks the backup if replicas are known to differ, and tells the cluster about
// it. It sets `options.list_diverged` itself.
Result<BackupManifest> CreateAndRecord(job::Cluster& cluster, Repository& repository,
                                       CreateOptions options);

// Adds the regions of `scope` whose replicas are known to differ. A failure is only a warning.
void CollectDiverged(job::Cluster& cluster, const std::vector<BackupRange>& scope,
                     const job::WorkOptions& work, std::set<std::uint64_t>* regions);
// Returns the error for a backup or a segment with such `regions`, unless there are none.
Status CheckNotDiverged(std::uint64_t id, const std::set<std::uint64_t>& regions);

}  // namespace rutile::backup
