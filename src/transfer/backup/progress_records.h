#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "job/cluster.h"
#include "transfer/repository/catalog.h"

// Records the progress of backups in the cluster, for the nodes' metrics. The keys are described in
// codec/backup_progress.h.
namespace rutile::backup {

// Records a complete backup. Only the 16 most recently used locations are kept.
Status RecordBackup(job::Cluster& cluster, const std::string& location, std::uint64_t timestamp);

// Fails if the cluster has recorded a backup in the location, but the location has none. An
// unmounted volume looks like that.
Status CheckBackupsArePresent(job::Cluster& cluster, Repository& repository);

// Records what `catalog` can restore. It does nothing if that has no backup.
Status RecordRestorable(job::Cluster& cluster, Repository& repository, const Catalog& catalog);

// Records that the location can restore nothing.
Status RemoveRestorable(job::Cluster& cluster, const std::string& location);
// Forgets that the location has had backups, so that CheckBackupsArePresent() accepts it.
Status ForgetBackups(job::Cluster& cluster, const std::string& location);

// Records that the log backup has all commits up to `timestamp`. Returns whether it had a record.
Result<bool> RecordLogCheckpoint(job::Cluster& cluster, const std::string& location,
                                 std::uint64_t timestamp);

Result<bool> HasLogCheckpoint(job::Cluster& cluster, const std::string& location);
// Returns whether the recorded checkpoint is in a later second than `timestamp`.
Result<bool> HasLogReached(job::Cluster& cluster, const std::string& location,
                           std::uint64_t timestamp);
// Removes the checkpoint of a log backup that has ended, so that it no longer counts as lagging.
// Returns whether there was one.
Result<bool> RemoveLogCheckpoint(job::Cluster& cluster, const std::string& location);

}  // namespace rutile::backup
