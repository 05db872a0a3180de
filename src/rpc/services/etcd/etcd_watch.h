#pragma once

#include "env/env.h"
#include "placement/placement.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// etcdserverpb.Watch: any number of watches on a stream, each of which tells every write to its
// keys from its revision on, in order.
void RegisterEtcdWatches(placement::Placement& placement, const Clock& clock, Methods* methods);

}  // namespace rutile::rpc
