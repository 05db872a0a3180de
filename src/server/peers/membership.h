#pragma once

#include <atomic>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/mutex.h"
#include "env/env.h"
#include "node/bootstrap/cluster_spec.h"
#include "node/bootstrap/identity.h"
#include "placement/placement.h"
#include "server/bootstrap/own_cluster.h"
#include "server/server_options.h"

namespace rutile::server {

// Tracks who this node is, which nodes its cluster has, and whether it is still one of them.
//
// Each change is saved to the file NODES, so that the node can restart without a list of its peers
// and stays down once it was removed. Removal is final: no later list of members overwrites it.
//
// Thread-safe. No method blocks, because the file is written on the executor.
class Membership {
 public:
  // The references outlive the object, and the executor stops before it is destroyed.
  struct Deps {
    FileSystem& files;
    std::string data_path;  // Only for the log.
    Executor& executor;     // Its tasks may block.
    Logger& logger;
    std::function<void()> on_removed;  // Runs at most once, on the executor.
  };
  Membership(OwnCluster own, Deps deps);

  const node::Identity& identity() const { return own_.identity; }
  // Returns the cluster as the node found it when it started.
  const node::ClusterSpec& initial_cluster() const { return own_.cluster; }
  // Returns the addresses of other nodes that were known at the start, including --join.
  std::set<std::string> Seeds(const ServerOptions& options) const;
  // Returns the addresses of the current members, including this node.
  std::vector<std::string> Addresses() const;
  bool is_removed() const { return is_removed_; }

  // Replaces the current members.
  void Update(const std::vector<placement::Member>& members);
  // Returns a callback to invoke when the cluster has removed this node. It may be called any
  // number of times.
  std::function<void()> RemovalCallback();

 private:
  void RecordRemoval();

  const OwnCluster own_;
  const Deps deps_;
  mutable Mutex mutex_;
  std::vector<placement::Member> members_ GUARDED_BY(mutex_);
  std::atomic<bool> is_removed_ = false;  // It is set on the executor and never cleared.
};

}  // namespace rutile::server
