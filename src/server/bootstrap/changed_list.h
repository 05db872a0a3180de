#pragma once

#include "base/status.h"
#include "env/env.h"
#include "node/bootstrap/cluster_spec.h"
#include "node/bootstrap/identity.h"
#include "node/bootstrap/known_nodes.h"
#include "server/server_options.h"

// A node may restart with a different --cluster list from the one that it was founded with.
namespace rutile::server {

// Returns whether `listed` describes the directory's own cluster after nodes have moved, joined or
// been replaced: it has this node and another known one, and --cluster-token is unchanged.
bool ListsKnownCluster(FileSystem& files, const node::ClusterSpec& listed,
                       const node::Identity& identity, const node::KnownNodes& known,
                       const ServerOptions& options);

// Records a checksum of the token with which --cluster was accepted.
Status SaveClusterToken(FileSystem& files, const ServerOptions& options);

}  // namespace rutile::server
