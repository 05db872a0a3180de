#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cmd/cluster/node_versions.h"
#include "node/health/health.h"

namespace rutile::cmd {

// The regions and leaders that remain on a node, parsed from the output of node::ClusterJson.
struct NodeSummary {
  std::uint64_t regions = 0;
  std::uint64_t leaders = 0;
  std::uint64_t bytes = 0;
  bool is_placement_member = false;
  struct Stuck {
    std::uint64_t region = 0;
    std::string why = {};
    friend bool operator==(const Stuck&, const Stuck&) = default;
  };
  // Regions that cannot be moved off the node. The list may be incomplete.
  std::vector<Stuck> stuck = {};
  std::string removal_waits = {};  // The reason why a node without regions is not removed yet.
};

// Finds `node` by name, address or store id in the JSON `cluster`. Returns nullopt if there is no
// such node.
std::optional<NodeSummary> FindNodeSummary(const std::string& cluster, const std::string& node);

// Prints the nodes, the replica moves in progress and the regions that cannot be moved.
void PrintCluster(const std::string& cluster, const NodeVersions& versions);

// Returns `cluster` with `health` in place of the verdict of the node that described it.
std::string WithHealth(const std::string& cluster, const node::Health& health);

// Formats a size with a binary unit, for example "3.4 GiB".
std::string FormatRoundedSize(std::uint64_t bytes);

}  // namespace rutile::cmd
