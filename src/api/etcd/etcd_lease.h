#pragma once

#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers etcdserverpb.Lease. Keys that are attached to a lease are deleted when their writer
// stops renewing it.
void RegisterEtcdLeases(placement::Placement& placement, Methods* methods);

}  // namespace rutile::rpc
