#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace rutile::cmd {

// What a node still has, as the cluster's state says (JSON of node::ClusterJson).
struct NodeRest {
  std::uint64_t regions = 0;
  std::uint64_t leaders = 0;
  std::uint64_t bytes = 0;
  bool runs_placement = false;
  struct Stuck {
    std::uint64_t region = 0;
    std::string why = {};
    friend bool operator==(const Stuck&, const Stuck&) = default;
  };
  std::vector<Stuck> stuck = {};   // Regions that do not go, as far as they are listed.
  std::string removal_waits = {};  // Why a node without regions is not removed yet.
};

// By its name, address or store id. Nothing: there is no such node.
std::optional<NodeRest> FindRest(const std::string& cluster, const std::string& node);

// Nodes, what is being moved, and what is wrong. Whether all is well.
bool PrintCluster(const std::string& cluster);

// "3.4 GiB".
std::string FormatSize(std::uint64_t bytes);

}  // namespace rutile::cmd
