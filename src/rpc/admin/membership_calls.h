#pragma once

#include "node/node.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// By which nodes join the cluster, and operators say what becomes of them. `node` outlives the
// server.
void RegisterMembershipCalls(node::Node& node, Methods* methods);

}  // namespace rutile::rpc
