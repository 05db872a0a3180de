#pragma once

#include "env/env.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers etcdserverpb.Watch. A stream carries many watches. Each one reports every write to its
// keys in order, beginning at its start revision.
void RegisterEtcdWatches(placement::Placement& placement, const Clock& clock, Methods* methods);

}  // namespace rutile::rpc
