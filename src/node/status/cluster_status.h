#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "node/status/health_status.h"
#include "placement/cluster/labels.h"

// The whole cluster as one node's placement sees it. docs/reference/status.md describes the fields.
// A field that the node's release lacks has its default value.
namespace rutile::node {

// A region whose replica or leader should move off a node but cannot.
struct StuckRegion {
  RegionId region = {};
  std::string why = {};

  friend bool operator==(const StuckRegion&, const StuckRegion&) = default;
};

struct ListedNode {
  StoreId store = {};
  std::string name = {};
  std::string address = {};
  std::string status_address = {};
  std::string tikv_version = {};
  std::string rutile_version = {};
  std::string commit = {};
  std::uint64_t started_ms = 0;
  std::string zone = {};
  placement::Labels labels = {};  // Earlier releases list only the zone; see LabelsOf().
  std::string state = {};
  std::string health = {};
  std::optional<double> silent_seconds = {};
  bool is_placement_member = false;
  std::uint64_t regions = 0;
  std::uint64_t leaders = 0;
  std::uint64_t bytes = 0;
  std::uint64_t free_bytes = 0;
  std::uint64_t requests_per_second = 0;
  double write_p99_seconds = 0;
  double read_p99_seconds = 0;
  std::uint64_t stuck_regions = 0;
  std::vector<StuckRegion> stuck = {};  // The list may be shorter than `stuck_regions`.
  std::string disk = {};
  std::optional<std::string> removal_waits = {};  // Why an empty node is not removed yet.
};

inline placement::Labels LabelsOf(const ListedNode& node) {
  placement::Labels labels = node.labels;
  if (!node.zone.empty()) labels[placement::kZoneLabel] = node.zone;
  return labels;
}

struct ListedMove {
  RegionId region = {};
  std::uint64_t bytes = 0;
  std::optional<std::string> from = {};
  std::optional<std::string> to = {};
  std::string why = {};
  std::string stuck = {};
};

struct LoadHistory {
  double seconds_apart = 0;
  std::vector<std::uint64_t> requests_per_second = {};
  std::vector<double> write_p99_seconds = {};
  std::vector<double> read_p99_seconds = {};
};

struct ClusterStatus {
  ClusterId cluster = {};
  std::optional<std::string> placement_leader = {};
  std::uint64_t replicas = 0;
  std::uint64_t regions = 0;
  std::vector<ListedNode> nodes = {};
  std::vector<ListedMove> moves = {};  // The list may be shorter than `moves_under_way`.
  std::uint64_t moves_under_way = 0;
  HealthStatus health = {};
  LoadHistory history = {};

  // Finds a node by name, address or store id, or returns null.
  const ListedNode* Find(std::string_view node) const {
    for (const ListedNode& one : nodes) {
      if (one.name == node || one.address == node || ToString(one.store) == node) return &one;
    }
    return nullptr;
  }
};

}  // namespace rutile::node
