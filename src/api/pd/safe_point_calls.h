#pragma once

#include "env/env.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers PD's calls for safe points, GC barriers and the external timestamp. `placement` and
// `clock` outlive the server.
//
// There are two safe points. Clients must not read below the txn safe point, and stores may remove
// old versions below the GC safe point. The txn safe point never passes a barrier, the GC safe
// point never passes the txn safe point, and neither decreases. The service safe points of the
// older calls and the GC barriers of the newer calls are the same records.
void RegisterSafePointCalls(placement::Placement& placement, const Clock& clock, Methods* methods);

}  // namespace rutile::rpc
