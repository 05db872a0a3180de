#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "node/health/health.h"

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

// Prints the nodes and what is being moved.
void PrintCluster(const std::string& cluster);

// Returns `cluster` with `health` in place of the verdict of the node that described it.
std::string WithHealth(const std::string& cluster, const node::Health& health);

// "3.4 GiB".
std::string FormatSize(std::uint64_t bytes);

}  // namespace rutile::cmd
