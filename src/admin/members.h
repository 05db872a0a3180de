#pragma once

#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "job/cluster.h"
#include "node/status/cluster_status.h"
#include "node/status/node_builder.h"
#include "node/status/node_status.h"

namespace rutile::admin {

// A node and its answer to the status call.
struct Member {
  std::string name = {};
  std::string address = {};
  StoreId store = {};
  Result<node::NodeStatus> status;
  // The status as the node has sent it, with the fields that this release does not know.
  std::string json = {};
  // True if a node of another cluster responded at the address. `status` is then an error.
  bool is_foreign = false;
  // True if the store is being decommissioned, which includes a store that was replaced.
  bool is_leaving = false;
};

struct MemberResponse {
  std::string name = {};
  Result<std::string> bytes;
};

// Reaches the nodes of a cluster one by one, so it works without a placement leader. Nodes are
// queried concurrently, and an unresponsive one does not delay the others.
//
// Copyable. All methods block.
class Members {
 public:
  // If `lists_foreign` is set, FetchAll() appends the endpoints that belong to other clusters.
  Members(job::Cluster& cluster, std::vector<std::string> endpoints, bool lists_foreign = false)
      : cluster_(cluster), endpoints_(std::move(endpoints)), lists_foreign_(lists_foreign) {}

  job::Cluster& cluster() const { return cluster_; }
  const std::vector<std::string>& endpoints() const { return endpoints_; }

  // Returns the nodes at `addresses` in the same order, each with the name that it reports.
  std::vector<Member> Fetch(const std::vector<std::string>& addresses, Duration timeout,
                            node::StatusScope scope) const;
  // Returns all members that the first endpoint to respond knows.
  Result<std::vector<Member>> FetchAll(Duration timeout, node::StatusScope scope) const;
  Result<std::vector<MemberResponse>> CallAll(const std::string& method, const std::string& request,
                                              Duration timeout) const;

  // Returns the placement leader's view of the cluster.
  Result<node::ClusterStatus> FetchCluster() const;
  // Returns "v1" or "v2", or an empty string if the nodes do not report their API version.
  Result<std::string> FetchApiVersion() const;

 private:
  job::Cluster& cluster_;
  const std::vector<std::string> endpoints_;
  const bool lists_foreign_;
};

// Returns whether a call has failed without any answer from its node.
inline bool IsUnreachable(const Status& error) {
  return error.reason() == Reason::kUnreachable || error.code() == Code::kDeadlineExceeded;
}

Result<node::ClusterStatus> DecodeCluster(const std::string& json);
Status NoSuchNode(const std::string& node);

}  // namespace rutile::admin
