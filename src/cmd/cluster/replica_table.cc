#include "cmd/cluster/replica_table.h"

#include <algorithm>
#include <cstddef>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "base/json.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

// As many regions are a table that people read.
constexpr std::size_t kFewRegions = 20;
constexpr std::size_t kMostUnusual = 20;
// A replica that is so far behind is more than on its way.
constexpr std::uint64_t kFarBehind = 1000;

std::uint64_t Number(const Json& json, const char* name) { return json[name].get<std::uint64_t>(); }

std::uint64_t LagOf(const Json& replica) {
  return Number(replica, "last") - Number(replica, "applied");
}

bool IsUnusual(const Json& replica) {
  if (replica.contains("poisoned") || replica.contains("impaired_until")) return true;
  if (replica.contains("frozen_for")) return true;
  if (Number(replica, "leader") == 0 || LagOf(replica) > kFarBehind) return true;
  for (const Json& peer : replica["peers"]) {
    if (!peer["active"].get<bool>() || Number(peer, "lag") > kFarBehind) return true;
  }
  return false;
}

void PrintHead() {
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

struct Parsed {
  std::string name = {};
  Json replicas = {};
  Json unlisted = {};  // Their sums.
};

void PrintTotals(const Parsed& node) {
  std::size_t led = node.unlisted.value("leads", 0UL);
  std::size_t quiet = node.unlisted.value("quiet", 0UL);
  std::uint64_t bytes = node.unlisted.value("log_bytes_in_memory", 0UL);
  for (const Json& replica : node.replicas) {
    if (replica["role"] == "leader") ++led;
    if (replica.value("quiet", false)) ++quiet;
    bytes += Number(replica, "log_bytes_in_memory");
  }
  std::printf("%-8s %9zu %9zu %9zu %9llu\n", node.name.c_str(),
              node.replicas.size() + node.unlisted.value("replicas", 0UL), led, quiet,
              static_cast<unsigned long long>((bytes + 1023) / 1024));
}

// What is not as it should be, of a cluster whose table nobody would read.
void PrintMany(const std::vector<Parsed>& nodes, std::size_t regions) {
  std::printf("\n%-8s %9s %9s %9s %9s\n", "node", "replicas", "leads", "quiet", "log KiB");
  for (const Parsed& node : nodes) PrintTotals(node);
  std::size_t unusual = 0;
  for (const Parsed& node : nodes) {
    for (const Json& replica : node.replicas) {
      if (!IsUnusual(replica) || ++unusual > kMostUnusual) continue;
      if (unusual == 1) PrintHead();
      PrintReplica(node.name, replica);
    }
  }
  if (unusual > kMostUnusual) {
    std::printf("and %zu more replicas like these\n", unusual - kMostUnusual);
  }
  std::printf("\n%zu regions; --region ID or --key KEY shows one, --all every one\n", regions);
}

}  // namespace

bool PrintReplicas(const std::vector<ShownNode>& shown, const ReplicaChoice& choice) {
  std::vector<Parsed> nodes;
  std::set<std::uint64_t> regions;
  std::size_t led = 0, most = 0;
  for (const ShownNode& one : shown) {
    Json status = ParseJson<Json>(one.status);
    const Parsed& node = nodes.emplace_back(one.name, std::move(status["replicas"]),
                                            status.value("unlisted", Json::object()));
    led += node.unlisted.value("leads", 0UL);
    most = std::max(most, node.replicas.size() + node.unlisted.value("replicas", 0UL));
    for (const Json& replica : node.replicas) {
      regions.insert(Number(replica, "region"));
      if (replica["role"] == "leader") ++led;
    }
  }
  const bool has_all =
      std::ranges::all_of(nodes, [](const Parsed& node) { return node.unlisted.empty(); });
  const std::size_t count = has_all ? regions.size() : std::max(led, most);
  if (!choice.all && !choice.region && count > kFewRegions) {
    PrintMany(nodes, count);
    return true;
  }
  if (choice.region && !regions.contains(*choice.region)) return false;
  PrintHead();
  for (const Parsed& node : nodes) {
    for (const Json& replica : node.replicas) {
      if (!choice.region || Number(replica, "region") == *choice.region) {
        PrintReplica(node.name, replica);
      }
    }
  }
  return true;
}

}  // namespace rutile::cmd
