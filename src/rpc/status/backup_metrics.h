#pragma once

#include <string>

#include "placement/etcd/etcd_store.h"

namespace rutile::rpc {

// Renders the progress that backup commands have recorded in the cluster, in Prometheus' text
// format. Nodes export it so that alerts still fire when the command is dead.
std::string RenderBackupMetrics(const placement::EtcdStore& values);

}  // namespace rutile::rpc
