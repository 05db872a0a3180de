#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace rutile::cmd {

// A node's name and the status that it reported.
struct NodeStatusJson {
  std::string name = {};
  std::string status = {};  // A serialized JSON object.
};

// Prints the replica table of `rutile status` for a cluster of `regions` regions. If they are many,
// it prints only per-node totals and the abnormal replicas, unless `lists_all` is set.
void PrintReplicas(const std::vector<NodeStatusJson>& statuses, std::size_t regions,
                   bool lists_all);

}  // namespace rutile::cmd
