#pragma once

#include <memory>

#include "client/routing/region_admin_client.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers the PD calls with which clients split and scatter regions before a bulk import. Any
// placement member can serve them, because it reaches the regions as a client does. `placement`
// must outlive the server.
void RegisterSplitCalls(placement::Placement& placement,
                        const std::shared_ptr<client::RegionAdminClient>& regions,
                        Methods* methods);

}  // namespace rutile::rpc
