#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/diagnostics/metrics.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::rpc {

// Returns the Unix times in seconds that backup commands have recorded, by location. `prefix` is
// one of those in codec/backup_progress.h.
std::map<std::string, std::int64_t> RecordedBackupTimes(const placement::EtcdStore& values,
                                                        std::string_view prefix);

// Adds the progress that backup commands have recorded in the cluster. Nodes export it so that
// alerts still fire when the command is dead.
void CollectBackupMetrics(const placement::EtcdStore& values, MetricSnapshot* out);
// Adds the state of the jobs that the cluster runs, and of its fences. `now_ms` is its time.
void CollectJobMetrics(const placement::EtcdStore& values, std::uint64_t now_ms,
                       MetricSnapshot* out);

}  // namespace rutile::rpc
