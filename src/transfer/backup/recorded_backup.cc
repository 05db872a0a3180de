#include "transfer/backup/recorded_backup.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>

#include "transfer/backup/cluster_calls.h"
#include "transfer/backup/progress_records.h"

namespace rutile::backup {
namespace {

Status RecordInCluster(job::Cluster& cluster, Repository& repository, std::uint64_t id) {
  RUTILE_RETURN_IF_ERROR(RecordBackup(cluster, repository.storage().location(), id));
  RUTILE_ASSIGN_OR_RETURN(const Catalog catalog, Catalog::Load(repository));
  return RecordRestorable(cluster, repository, catalog);
}

}  // namespace

Result<BackupManifest> CreateAndRecord(job::Cluster& cluster, Repository& repository,
                                       CreateOptions options) {
  // A region that is repaired during the backup may have been read before that.
  std::set<std::uint64_t> diverged;
  options.list_diverged = [&] {
    CollectDiverged(cluster, options.scope, options.work, &diverged);
    return diverged;
  };
  options.list_diverged();
  RUTILE_ASSIGN_OR_RETURN(BackupManifest manifest, Create(cluster, repository, options));
  if (const Status recorded = RecordInCluster(cluster, repository, manifest.timestamp());
      !recorded.ok()) {
    options.work.on_note("warning: the cluster's metrics will not show this backup: " +
                         std::string(recorded.message()));
  }
  return manifest;
}

void CollectDiverged(job::Cluster& cluster, const std::vector<BackupRange>& scope,
                     const job::WorkOptions& work, std::set<std::uint64_t>* regions) {
  const auto found = ListDivergedRegions(cluster, scope);
  if (found.ok()) return regions->insert(found.value().begin(), found.value().end());
  work.on_note("warning: cannot tell whether any replicas differ: " +
               std::string(found.status().message()));
}

Status CheckNotDiverged(std::uint64_t id, const std::set<std::uint64_t>& regions) {
  constexpr std::size_t kMaxNamedRegions = 10;
  if (regions.empty()) return {};
  std::vector<std::uint64_t> named(regions.begin(), regions.end());
  named.resize(std::min(named.size(), kMaxNamedRegions));
  return {Code::kFailedPrecondition,
          fmt::format("backup {} is complete but may hold wrong data, because the replicas "
                      "of {} {}{} differ; run `rutile region check`, and back up again",
                      id, regions.size() == 1 ? "region" : "regions", fmt::join(named, ", "),
                      named.size() < regions.size() ? " and more" : "")};
}

}  // namespace rutile::backup
