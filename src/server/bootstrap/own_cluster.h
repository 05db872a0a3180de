#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "base/time.h"
#include "client/channel.h"
#include "env/env.h"
#include "node/bootstrap/cluster_spec.h"
#include "node/bootstrap/identity.h"
#include "rpc/server/waiting_server.h"
#include "server/server_options.h"

namespace rutile::server {

// The cluster that a node belongs to, and its identity in that cluster.
struct OwnCluster {
  node::ClusterSpec cluster = {};
  node::Identity identity = {};
};

// Returns whether the data directory `data` records other members, so that the node can start
// without a --cluster list.
bool HasKnownPeers(const std::string& data);

// The dependencies with which a starting node finds, founds or joins its cluster.
struct ClusterFinder {
  FileSystem& files;
  const Clock& clock;
  Logger& logger;
  client::Connect connect;              // Opens a channel to another node.
  std::function<bool(Duration)> pause;  // See Server::Process::pause.
  // Listens on the node's ports while it looks for its cluster, and reports `reason` to callers.
  std::function<Result<std::unique_ptr<rpc::WaitingServer>>(rpc::Methods, std::string reason)>
      listen = {};
  // Called when the node listens but has to wait for other nodes, possibly more than once.
  std::function<void()> on_waiting = [] {};
};

// Determines the node's cluster from --cluster, from the members that the data directory records,
// or from the node at --join, which is retried while it is unreachable. A missing name and missing
// addresses are filled into `options`. Blocks.
Result<OwnCluster> FindOwnCluster(const ClusterFinder& finder, ServerOptions* options);

}  // namespace rutile::server
