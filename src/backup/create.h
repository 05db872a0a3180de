#pragma once

#include <cstdint>
#include <vector>

#include "backup/cluster.h"
#include "backup/repository/file_check.h"
#include "backup/repository/repository.h"
#include "backup/work.h"

namespace rutile::backup {

struct CreateOptions {
  std::vector<BackupRange> scope = {};  // In the order of spans.
  bool is_full = false;                 // It shares no file with earlier backups.
  bool allows_empty = true;             // Otherwise a backup without keys fails with kNotFound.
  CheckDepth check = CheckDepth::kChecksum;  // Applies to the files that it builds on.
  std::uint64_t span_bytes = std::uint64_t{8} << 20;
  Duration patience = Seconds(60);  // For all keys to have leaders.
  WorkOptions work = {};
};

// Makes a backup while the cluster serves, and returns its manifest. Only pairs that the newest
// backup lacks leave the nodes. It goes on with one that was cut off: from the same moment if the
// cluster still keeps that, else from a new one, for which what was copied is not copied again.
// It checks the files that it builds on, and copies the keys of missing or damaged ones again.
//
// kFailedPrecondition: the location is locked, or has backups of another cluster or scope.
Result<BackupManifest> Create(Cluster& cluster, Repository& repository,
                              const CreateOptions& options);

// What all manifests of the cluster begin with, as of now.
Result<BackupManifest> NewManifest(Cluster& cluster, const std::vector<BackupRange>& scope);

}  // namespace rutile::backup
