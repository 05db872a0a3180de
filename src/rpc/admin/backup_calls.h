#pragma once

#include "node/node.h"
#include "rpc/services/methods.h"

namespace rutile::rpc {

// What `rutile backup` asks of a node: proto/rutile/backup.proto. `node` outlives the server.
void RegisterBackupCalls(node::Node& node, Methods* methods);

}  // namespace rutile::rpc
