#include "cmd/cluster/replica_table.h"

#include <cstddef>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "base/json.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

// With more regions than this, the full table is too long to read.
constexpr std::size_t kMaxListedRegions = 20;
constexpr std::size_t kMaxAbnormalRows = 20;
// A replica that is more entries behind than this counts as lagging.
constexpr std::uint64_t kFarBehind = 1000;

std::uint64_t Number(const Json& json, const char* name) { return json[name].get<std::uint64_t>(); }

std::uint64_t LagOf(const Json& replica) {
  return Number(replica, "last") - Number(replica, "applied");
}

bool IsAbnormal(const Json& replica) {
  if (replica.contains("poisoned") || replica.contains("impaired_until")) return true;
  if (replica.contains("frozen_for")) return true;
  if (Number(replica, "leader") == 0 || LagOf(replica) > kFarBehind) return true;
  for (const Json& peer : replica["peers"]) {
    if (!peer["active"].get<bool>() || Number(peer, "lag") > kFarBehind) return true;
  }
  return false;
}

void PrintHeader() {
  std::printf("\n%-7s %-10s %-8s %-15s %6s %10s %10s %10s %10s %8s %8s %8s\n", "region", "kind",
              "node", "role", "term", "applied", "durable", "committed", "last", "lag", "KiB",
              "segments");
}

void PrintReplica(const std::string& node, const Json& replica) {
  std::printf(
      "%-7s %-10s %-8s %-15s %6s %10s %10s %10s %10s %8s %8s %8s\n",
      replica["region"].dump().c_str(), replica["kind"].get<std::string>().c_str(), node.c_str(),
      (replica["role"].get<std::string>() + (replica.value("quiet", false) ? ", quiet" : ""))
          .c_str(),
      replica["term"].dump().c_str(), replica["applied"].dump().c_str(),
      replica["durable"].dump().c_str(), replica["committed"].dump().c_str(),
      replica["last"].dump().c_str(), std::to_string(LagOf(replica)).c_str(),
      std::to_string((Number(replica, "log_bytes_in_memory") + 1023) / 1024).c_str(),
      DumpJson(replica.value("log_segments", Json(0))).c_str());
  if (replica.contains("frozen_for")) {
    std::printf("        frozen, to be merged into region %s\n",
                replica["frozen_for"].dump().c_str());
  }
  for (const Json& peer : replica["peers"]) {
    if (Number(peer, "lag") == 0 && peer["active"].get<bool>()) continue;
    std::printf("        follower on store %s: %s, %s entries behind%s\n",
                peer["store"].dump().c_str(), peer["state"].get<std::string>().c_str(),
                peer["lag"].dump().c_str(), peer["active"].get<bool>() ? "" : ", silent");
  }
}

struct NodeReplicas {
  std::string name = {};
  Json replicas = {};
  Json unlisted = {};  // Totals for the replicas that the node did not list.
};

void PrintTotals(const NodeReplicas& node) {
  std::size_t leaders = node.unlisted.value("leads", 0UL);
  std::size_t hibernated = node.unlisted.value("quiet", 0UL);
  std::uint64_t bytes = node.unlisted.value("log_bytes_in_memory", 0UL);
  for (const Json& replica : node.replicas) {
    if (replica["role"] == "leader") ++leaders;
    if (replica.value("quiet", false)) ++hibernated;
    bytes += Number(replica, "log_bytes_in_memory");
  }
  std::printf("%-8s %9zu %9zu %9zu %9llu\n", node.name.c_str(),
              node.replicas.size() + node.unlisted.value("replicas", 0UL), leaders, hibernated,
              static_cast<unsigned long long>((bytes + 1023) / 1024));
}

// Prints per-node totals and the abnormal replicas, for a cluster with too many regions to list.
void PrintSummary(const std::vector<NodeReplicas>& nodes, std::size_t regions) {
  std::printf("\n%-8s %9s %9s %9s %9s\n", "node", "replicas", "leads", "quiet", "log KiB");
  for (const NodeReplicas& node : nodes) PrintTotals(node);
  std::size_t abnormal = 0;
  for (const NodeReplicas& node : nodes) {
    for (const Json& replica : node.replicas) {
      if (!IsAbnormal(replica) || ++abnormal > kMaxAbnormalRows) continue;
      if (abnormal == 1) PrintHeader();
      PrintReplica(node.name, replica);
    }
  }
  if (abnormal > kMaxAbnormalRows) {
    std::printf("and %zu more replicas like these\n", abnormal - kMaxAbnormalRows);
  }
  std::printf("\n%zu regions; --region ID or --key KEY shows one, --all every one\n", regions);
}

}  // namespace

void PrintReplicas(const std::vector<NodeStatusJson>& statuses, std::size_t regions,
                   bool lists_all) {
  std::vector<NodeReplicas> nodes;
  for (const NodeStatusJson& one : statuses) {
    Json status = ParseJson<Json>(one.status);
    nodes.emplace_back(one.name, std::move(status["replicas"]),
                       status.value("unlisted", Json::object()));
  }
  if (!lists_all && regions > kMaxListedRegions) return PrintSummary(nodes, regions);
  PrintHeader();
  for (const NodeReplicas& node : nodes) {
    for (const Json& replica : node.replicas) PrintReplica(node.name, replica);
  }
}

}  // namespace rutile::cmd
