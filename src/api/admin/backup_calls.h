#pragma once

#include "node/node.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers the calls that `rutile backup` makes to a node (see proto/rutile/backup.proto). `node`
// must outlive the server.
void RegisterBackupCalls(node::Node& node, Methods* methods);

}  // namespace rutile::rpc
