#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "codec/backup_progress.h"
#include "job/cluster.h"
#include "proto/rutile/backup.pb.h"

namespace rutile::backup {

// The service names of the GC barriers that backups and log backups hold begin with these.
using codec::kBackupBarrierPrefix;
using codec::kLogBackupBarrierPrefix;
inline constexpr char kCutCall[] = "/rutile.Backup/Cut";
inline constexpr char kExportCall[] = "/rutile.Backup/Export";

// Connects to a Rutile cluster, with the API version that it reports.
Result<std::shared_ptr<job::Cluster>> OpenCluster(job::Process& process,
                                                  client::ClientOptions options);
// Returns the timestamp of each GC barrier, by service.
Result<std::map<std::string, std::uint64_t>> ListGcBarriers(job::Cluster& cluster);
// Returns the addresses of all stores that are not tombstones.
Result<std::vector<std::string>> StoreAddresses(job::Cluster& cluster);
// Returns the address of each store that has recently sent placement a heartbeat. A call to any
// other store would probably wait until its connection fails.
Result<std::map<StoreId, std::string>> ConnectedStores(job::Cluster& cluster);
// Returns the ids of the regions with keys of `scope` whose replicas are known to differ.
Result<std::set<std::uint64_t>> ListDivergedRegions(job::Cluster& cluster,
                                                    const std::vector<BackupRange>& scope);
// Returns all keyspaces. API version V1 has none.
Result<std::vector<BackupKeyspace>> ListKeyspaces(job::Cluster& cluster);
// Returns an empty response if the cluster runs a release that exports no state.
Result<ExportStateResponse> ExportClusterState(job::Cluster& cluster,
                                               const std::string& known_version = {});
// Returns whether the cluster setting `raw-history` is on.
Result<bool> HasRawHistory(job::Cluster& cluster);
// Reads one page of transactional keys from their region's leader. If a lock ends the page, it
// waits until `request` can pass that lock.
Result<ExportResponse> ExportTransactional(job::Cluster& cluster, ExportRequest* request);

}  // namespace rutile::backup
