#pragma once

#include <string>

#include "base/status.h"
#include "node/bootstrap/cluster_spec.h"
#include "server/bootstrap/own_cluster.h"
#include "server/server_options.h"

namespace rutile::server {

// Finds or founds the cluster of a node that has an empty data directory and is listed in `spec`.
// It runs node::Founder over the network, and blocks until that has decided.
//
// Sets `spec->id` to the cluster's id. Returns the address of a member if the node has to join
// through it under a new store id, and otherwise an empty string.
Result<std::string> FoundCluster(const ClusterFinder& finder, const ServerOptions& options,
                                 node::ClusterSpec* spec);

// For a directory that already has `identity`: sets `spec->id` to the cluster's id if `spec` is the
// list that the directory was founded with.
Status LoadFoundedClusterId(const ClusterFinder& finder, const node::Identity& identity,
                            node::ClusterSpec* spec);

}  // namespace rutile::server
