#pragma once

#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers PD's MetaStorage service. It accesses the same key-value store as the etcd API in
// etcd_service.h. Any member serves it.
void RegisterMetaStorageCalls(placement::Placement& placement, Methods* methods);

}  // namespace rutile::rpc
