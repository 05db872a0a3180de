#pragma once

#include <memory>

#include "client/routing/region_admin_client.h"
#include "placement/placement.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// Placement's calls by which clients cut regions before they load much, and have them led by
// different stores. Any member answers: it reaches regions as clients do. `placement` outlives the
// server.
void RegisterSplitCalls(placement::Placement& placement,
                        const std::shared_ptr<client::RegionCalls>& regions, Methods* methods);

}  // namespace rutile::rpc
