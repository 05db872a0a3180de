#pragma once

#include "node/node.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers the calls that Rutile's own tools make to a node: its status as JSON (see
// docs/operations/status.md), its routing table, and membership changes, splits and leader
// transfers of the regions that it leads.
void RegisterNodeCalls(node::Node& node, Methods* methods);

}  // namespace rutile::rpc
