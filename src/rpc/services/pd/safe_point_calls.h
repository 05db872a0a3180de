#pragma once

#include "env/env.h"
#include "placement/placement.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// Adds the calls on safe points and on the external timestamp. Both outlive the server.
//
// There are two safe points, and those who need what is older. The transactions' tells clients
// below what they must not read; the stores' lets old versions be removed. The first never passes
// what somebody needs, the second never the first, and neither goes back. Clients speak of needs
// in two ways, as of services' safe points and as of barriers: these are the same.
void RegisterSafePointCalls(placement::Placement& placement, const Clock& clock, Methods* methods);

}  // namespace rutile::rpc
