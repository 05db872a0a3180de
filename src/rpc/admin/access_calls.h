#pragma once

#include "node/node.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// Shows and changes the users and roles of the cluster. `node` outlives the server.
void RegisterAccessCalls(node::Node& node, Methods* methods);

}  // namespace rutile::rpc
