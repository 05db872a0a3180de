#pragma once

#include <string>

#include "env/env.h"
#include "placement/placement.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// The part of etcd's API that clients use at placement's address: values with revisions and
// transactions, leases, watches, and the list of members. Any member serves all of it. `scheme`: of
// the members' URLs.
void RegisterEtcdCalls(placement::Placement& placement, const Clock& clock,
                       const std::string& scheme, Methods* methods);

}  // namespace rutile::rpc
