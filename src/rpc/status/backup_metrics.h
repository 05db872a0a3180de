#pragma once

#include "base/diagnostics/metrics.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::rpc {

// Adds the progress that backup commands have recorded in the cluster. Nodes export it so that
// alerts still fire when the command is dead.
void CollectBackupMetrics(const placement::EtcdStore& values, MetricSnapshot* out);

}  // namespace rutile::rpc
