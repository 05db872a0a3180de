#pragma once

#include "admission/tenants.h"
#include "env/env.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers the ResourceManager service, through which TiDB manages its resource groups and gets
// their tokens. The arguments outlive the server.
void RegisterResourceGroups(placement::Placement& placement, admission::Tenants& tenants,
                            Methods* methods);

// Keeps the priorities and background settings in `tenants` up to date from now on. The arguments
// outlive the tasks of `executor`.
void FollowResourceGroups(placement::Placement& placement, admission::Tenants& tenants,
                          Executor& executor);

}  // namespace rutile::rpc
