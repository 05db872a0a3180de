#include "cmd/cluster/cluster_table.h"

#include <fmt/core.h>

#include <array>
#include <cstddef>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "base/json.h"
#include "node/health/health_json.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

// Returns the "state" column. For a serving node that is not up, the health (such as "silent")
// replaces the state, because it says more.
std::string StateOf(const Json& node) {
  std::string state = node["state"];
  const std::string health = node["health"];
  if (health == "up") return state;
  return state == "serving" ? health : state + ", " + health;
}

void PrintNodes(const Json& nodes, const NodeVersions& versions) {
  std::printf("%-10s %-22s %-17s %8s %8s %10s %10s  %-8s %s\n", "node", "address", "state",
              "regions", "leaders", "size", "free", "zone", "version");
  for (const Json& node : nodes) {
    const std::string zone = node["zone"];
    const auto version = versions.find(node["store_id"].get<std::uint64_t>());
    std::printf("%-10s %-22s %-17s %8s %8s %10s %10s  %-8s %s\n",
                node["name"].get<std::string>().c_str(), node["address"].get<std::string>().c_str(),
                StateOf(node).c_str(), node["regions"].dump().c_str(),
                node["leaders"].dump().c_str(), FormatRoundedSize(node["bytes"]).c_str(),
                FormatRoundedSize(node["free_bytes"]).c_str(), zone.empty() ? "-" : zone.c_str(),
                version == versions.end() ? kUnknownNodeVersion : version->second.c_str());
  }
}

void PrintMoves(const Json& cluster) {
  const auto in_progress = cluster["moves_under_way"].get<std::size_t>();
  if (in_progress == 0) return;
  std::printf("\n%zu replicas on their way:\n", in_progress);
  for (const Json& move : cluster["moves"]) {
    const std::string from =
        move["from"].is_null() ? "" : " from " + move["from"].get<std::string>();
    const std::string to = move["to"].is_null() ? "" : " to " + move["to"].get<std::string>();
    std::printf("- region %s (%s)%s%s: %s\n", move["region"].dump().c_str(),
                FormatRoundedSize(move["bytes"]).c_str(), from.c_str(), to.c_str(),
                move["why"].get<std::string>().c_str());
    const std::string stuck = move.value("stuck", "");
    if (!stuck.empty()) std::printf("  stuck: %s\n", stuck.c_str());
  }
}

void PrintStuck(const Json& nodes) {
  for (const Json& node : nodes) {
    const std::string waits = node.value("removal_waits", "");
    if (!waits.empty()) {
      std::printf("\n%s is not removed yet: %s\n", node["name"].get<std::string>().c_str(),
                  waits.c_str());
    }
    const auto count = node["stuck_regions"].get<std::size_t>();
    if (count == 0) continue;
    std::printf("\n%zu regions do not leave %s:\n", count, node["name"].get<std::string>().c_str());
    for (const Json& stuck : node["stuck"]) {
      std::printf("- region %s: %s\n", stuck["region"].dump().c_str(),
                  stuck["why"].get<std::string>().c_str());
    }
  }
}

}  // namespace

std::string FormatRoundedSize(std::uint64_t bytes) {
  constexpr std::array kUnits = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
  auto amount = static_cast<double>(bytes);
  std::size_t unit = 0;
  while (amount >= 1024 && unit + 1 < kUnits.size()) {
    amount /= 1024;
    ++unit;
  }
  return fmt::format("{:.{}f} {}", amount, amount < 10 && unit > 0 ? 1 : 0, kUnits[unit]);
}

std::optional<NodeSummary> FindNodeSummary(const std::string& cluster, const std::string& named) {
  const Json json = ParseJson<Json>(cluster);
  for (const Json& node : json["nodes"]) {
    if (node["name"] != named && node["address"] != named && node["store_id"].dump() != named) {
      continue;
    }
    NodeSummary summary{.regions = node["regions"],
                        .leaders = node["leaders"],
                        .bytes = node["bytes"],
                        .is_placement_member = node["is_placement_member"]};
    for (const Json& stuck : node["stuck"]) {
      summary.stuck.push_back({.region = stuck["region"], .why = stuck["why"]});
    }
    summary.removal_waits = node.value("removal_waits", "");
    return summary;
  }
  return std::nullopt;
}

void PrintCluster(const std::string& cluster, const NodeVersions& versions) {
  const Json json = ParseJson<Json>(cluster);
  PrintNodes(json["nodes"], versions);
  PrintMoves(json);
  PrintStuck(json["nodes"]);
}

std::string WithHealth(const std::string& cluster, const node::Health& health) {
  using Ordered = nlohmann::ordered_json;
  Ordered json = ParseJson<Ordered>(cluster);
  const Ordered verdict = ParseJson<Ordered>(node::HealthJson(health));
  for (const char* field : {"healthy", "problems", "warnings"}) json[field] = verdict[field];
  return DumpJson(json);
}

}  // namespace rutile::cmd
