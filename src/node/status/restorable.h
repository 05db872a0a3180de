#pragma once

#include <vector>

#include "base/diagnostics/problem.h"
#include "node/status/node_status.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::node {

// Returns what the backup commands have last found restorable, by location.
std::vector<RestorableBackups> ListRestorable(const placement::EtcdStore& values);
// Returns a warning for each running log backup whose newest changes cannot be restored.
std::vector<Problem> FindLogBackupGaps(const placement::EtcdStore& values);

}  // namespace rutile::node
