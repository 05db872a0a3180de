#pragma once

#include <memory>

#include "api/br/storage/storage_policy.h"
#include "base/diagnostics/log.h"
#include "env/env.h"
#include "node/node.h"
#include "rpc/dispatch/methods.h"
#include "server/peers/membership.h"
#include "server/server_options.h"

namespace rutile::cluster_job {
class Supervisor;
}

namespace rutile::server {

// Runs this node's share of the cluster's jobs. They have threads of their own, and reach the
// cluster as clients, with the node's certificate and secret.
//
// Not thread-safe. The server calls Tick() on the operations executor, and Stop() after that has
// stopped.
class NodeJobs {
 public:
  // The references outlive the object.
  struct Deps {
    const ServerOptions& options;
    node::Node& node;
    const Membership& membership;
    br::StoragePolicy storage;
    Logger& logger;
  };
  explicit NodeJobs(Deps deps);
  ~NodeJobs();
  NodeJobs(const NodeJobs&) = delete;
  NodeJobs& operator=(const NodeJobs&) = delete;

  // Registers the call that checks a location. It blocks on `executor`.
  void Register(Executor& executor, rpc::Methods* methods);
  // Starts and stops runs, and updates the node's problems. It is called every second.
  void Tick();
  // Hands the jobs on to other nodes, if that is possible within two seconds.
  void Stop();

 private:
  class NodeHost;

  node::Node& node_;
  const std::unique_ptr<NodeHost> host_;
  std::unique_ptr<cluster_job::Supervisor> supervisor_;
};

}  // namespace rutile::server
