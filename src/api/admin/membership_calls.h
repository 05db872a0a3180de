#pragma once

#include "node/node.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers the calls with which nodes join the cluster, and with which operators list nodes and
// change their state. `node` must outlive the server.
void RegisterMembershipCalls(node::Node& node, Methods* methods);

}  // namespace rutile::rpc
