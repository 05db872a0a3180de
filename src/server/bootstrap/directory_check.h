#pragma once

#include <string>

#include "base/status.h"
#include "node/bootstrap/identity.h"
#include "server/bootstrap/own_cluster.h"
#include "server/server_options.h"

namespace rutile::server {

// Checks that the data directory is the only and the latest copy of its store, before the node
// takes part in the cluster or announces a new address. Fails with kFailedPrecondition, and the
// steps to take, if the data is gone, the store is running elsewhere, or another node has seen a
// later state of it. Nodes that do not respond are ignored. Blocks for a few seconds at most.
Status CheckDataDirectory(const ClusterFinder& finder, const ServerOptions& options);

// Returns the error for a directory that is older than the state that node `witness` has seen.
Status StaleCopyError(const node::Identity& identity, const std::string& witness);

// Recreates the lost IDENTITY of the data directory for the node that `options` describe; see
// node::RestoreIdentity.
Result<node::Identity> RestoreIdentity(const ServerOptions& options);

// Makes the other nodes accept a stale copy, and makes it accept theirs (--accept-stale-copy).
Result<node::Identity> AcceptStaleCopy(const ServerOptions& options);

}  // namespace rutile::server
