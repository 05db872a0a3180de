#pragma once

#include "placement/placement.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// etcdserverpb.Lease: what keys are written with so that they end with their writer.
void RegisterEtcdLeases(placement::Placement& placement, Methods* methods);

}  // namespace rutile::rpc
