#pragma once

#include "node/node.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers the calls that read and change the cluster's users and roles. `node` must outlive the
// server.
void RegisterAccessCalls(node::Node& node, Methods* methods);

}  // namespace rutile::rpc
