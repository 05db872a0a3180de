#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "proto/rutile/node.pb.h"
#include "rpc/server/waiting_server.h"
#include "server/bootstrap/own_cluster.h"

namespace rutile::server {

// Joins a node to the cluster that `options->join` belongs to. If a store there has the node's name
// or address and its process is gone, the node replaces it; see placement/cluster/replacement.h.
//
// Not thread-safe. Calls block, and retry for as long as the cluster is unreachable or asks for a
// retry.
class Joiner {
 public:
  // Both arguments outlive the object. A missing name and missing addresses are filled into
  // `options`.
  Joiner(const ClusterFinder& finder, ServerOptions* options)
      : finder_(finder), options_(*options) {}

  // Joins with an empty directory.
  Result<OwnCluster> Begin();
  // Finishes a join that was interrupted after the identity was saved.
  Result<OwnCluster> Resume(const node::Identity& identity);

 private:
  // Repeats the request until the cluster accepts or rejects it.
  Result<JoinResponse> RequestJoin(const node::Identity& identity);
  Result<JoinResponse> RetryUntilDecided(const node::Identity& identity);
  // Listens on the node's ports, if possible, and reports `why` to callers.
  void ExplainWait(const Status& why);
  // Sends the request once, and again as a replacement if it collides with stores that are gone.
  Result<JoinResponse> TryJoin(const std::string& address, const node::Identity& identity);
  // Returns an error if the process of `store` still exists.
  Status CheckIsGone(const KnownNode& store, std::uint64_t cluster) const;
  Result<JoinResponse> Call(const std::string& address, JoinRequest request,
                            Duration timeout) const;

  const ClusterFinder& finder_;
  ServerOptions& options_;
  // Each failed attempt moves on to the next address, so one that has worked is used again.
  std::size_t failed_attempts_ = 0;
  // Tells callers what the node waits for. It exists only while RequestJoin() retries.
  std::unique_ptr<rpc::WaitingServer> waiting_;
};

// Returns a request that changes nothing. The response identifies the responding node, lists the
// addresses of the others, and says whether the node with `identity` was removed.
JoinRequest NewMemberQuery(const node::Identity& identity, const ServerOptions& options);

// Asks the other nodes whether this one may start: it must not have been removed, and must not be
// about to get the data of an encrypted cluster without a key. Succeeds if none of them responds
// soon.
Status CheckMayStart(const ClusterFinder& finder, const OwnCluster& own,
                     const ServerOptions& options);

// Returns whether one of the other nodes says that it enforces access control.
bool AskWhetherPeersEnforceAccess(const ClusterFinder& finder, const OwnCluster& own);

// Returns the error for starting the directory of a node that was removed.
Status RemovedNodeError(const node::Identity& identity);

}  // namespace rutile::server
