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

// Which cluster a node is of, and who it is there.
struct OwnCluster {
  node::ClusterSpec cluster = {};
  node::Identity identity = {};
};

// Whether the node whose directory this is remembers others, so that it needs no list of them.
bool RemembersOthers(const std::string& data);

struct ClusterFinder {
  FileSystem& files;
  const Clock& clock;
  Logger& logger;
  client::Connect connect;              // To other nodes.
  std::function<bool(Duration)> pause;  // As Server::Process has it.
  // Listens on the node's ports while it looks for its cluster, giving callers `reason`.
  std::function<Result<std::unique_ptr<rpc::WaitingServer>>(rpc::Methods, std::string reason)>
      listen = {};
  // The node listens, but has to wait for other nodes. It may be called more than once.
  std::function<void()> on_waiting = [] {};
};

// From the list that a cluster begins with, from what the directory remembers, or from the node
// that `options` names to join: that one is asked for as long as it cannot be reached. `options`
// get the name and the addresses that they lack.
Result<OwnCluster> FindOwnCluster(const ClusterFinder& finder, ServerOptions* options);

}  // namespace rutile::server
