#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <vector>

#include "job/cluster.h"
#include "job/work.h"
#include "transfer/repository/file_check.h"
#include "transfer/repository/repository.h"

namespace rutile::backup {

struct CreateOptions {
  std::vector<BackupRange> scope = {};  // The ranges to back up, sorted like spans.
  bool is_full = false;                 // If true, shares no file with earlier backups.
  bool allows_empty = true;             // If false, a backup without keys fails with kNotFound.
  CheckDepth check = CheckDepth::kChecksum;           // How to check the files that it reuses.
  std::uint64_t span_bytes = std::uint64_t{8} << 20;  // The target size of a span.
  // Returns the regions for BackupManifest::diverged_regions, once all keys have been read.
  std::function<std::set<std::uint64_t>()> list_diverged = [] { return std::set<std::uint64_t>(); };
  job::WorkOptions work = {};
};

// Creates a backup while the cluster serves traffic, and returns its manifest. The backup is
// incremental: nodes send only the pairs that the newest backup lacks. The files that it reuses are
// checked, and the keys of missing or damaged ones are copied again.
//
// An interrupted backup is resumed: from the same snapshot if the cluster still has it, and
// otherwise from a new snapshot, incrementally on top of what was already copied.
//
// Returns kFailedPrecondition if the location is locked, or has backups of another cluster or
// scope.
Result<BackupManifest> Create(job::Cluster& cluster, Repository& repository,
                              const CreateOptions& options);

// Returns a manifest with the fields that backups and log segments share: the format, the cluster's
// id and API version, the scope, and the keyspaces that currently exist in it.
Result<BackupManifest> NewManifest(job::Cluster& cluster, const std::vector<BackupRange>& scope);

}  // namespace rutile::backup
