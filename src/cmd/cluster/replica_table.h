#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace rutile::cmd {

// A node's name and the status that it reported.
struct NodeStatusJson {
  std::string name = {};
  std::string status = {};  // A serialized JSON object.
};

// Selects the replicas to list. By default, a cluster with few regions has all replicas listed, and
// a larger one only per-node totals and the abnormal replicas.
struct ReplicaFilter {
  bool all = false;
  std::optional<std::uint64_t> region = {};
};

// Prints the replica table of `rutile status`. Returns false, and prints nothing, if `filter`
// selects a region that no node has.
bool PrintReplicas(const std::vector<NodeStatusJson>& statuses, const ReplicaFilter& filter);

}  // namespace rutile::cmd
