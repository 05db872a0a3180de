#pragma once

#include "placement/placement.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// The values that placement keeps for its clients, in the words of PD's MetaStorage. They are those
// of etcd's API (etcd_service.h). Any member serves them.
void RegisterMetaStorageCalls(placement::Placement& placement, Methods* methods);

}  // namespace rutile::rpc
