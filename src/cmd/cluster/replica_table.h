#pragma once

#include <cstddef>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace rutile::cmd {

// A node's name and the status that it reported, which must outlive this object.
struct NodeStatusJson {
  std::string name = {};
  const nlohmann::json& status;
};

// Returns the number of regions, including placement's. It is an estimate if a node has omitted
// replicas from its status while regions have no leader.
std::size_t CountRegions(const std::vector<NodeStatusJson>& statuses);

// Prints the replica table of `rutile status`. With many regions, it prints only per-node totals
// and the abnormal replicas, unless `lists_all` is set.
void PrintReplicas(const std::vector<NodeStatusJson>& statuses, bool lists_all);

}  // namespace rutile::cmd
