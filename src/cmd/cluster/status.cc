#include <fmt/chrono.h>
#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/json.h"
#include "client/routing/placement_client.h"
#include "cmd/client_session.h"
#include "cmd/cluster/cluster_health.h"
#include "cmd/cluster/node_status.h"
#include "cmd/cluster/node_versions.h"
#include "cmd/cluster/region_key.h"
#include "cmd/commands.h"
#include "codec/boundaries.h"
#include "mvcc/types.h"
#include "node/health/health_json.h"
#include "proto/pdpb.pb.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

// A member's response to the status call.
struct NodeResponse {
  std::string name = {};
  std::string address = {};
  std::string version = {};  // See NodeVersions.
  Json status = {};          // The parsed status, or null if the node did not respond.
  std::string error = {};    // The reason why the node did not respond.
};

std::vector<NodeResponse> ParseResponses(const std::vector<MemberResponse>& members) {
  const NodeVersions versions = FindNodeVersions(members);
  std::vector<NodeResponse> nodes;
  for (const MemberResponse& member : members) {
    Json status = member.status.ok() ? ParseJson<Json>(member.status.value()) : Json();
    nodes.push_back({member.name, member.address, versions.at(member.store), std::move(status),
                     std::string(member.status.status().message())});
  }
  return nodes;
}

// Returns what deserves attention but does not make the cluster unhealthy. Nodes of earlier
// versions report none of it.
std::vector<std::string> StatusWarnings(const std::vector<NodeResponse>& nodes,
                                        const node::Health& health) {
  std::vector<std::string> warnings = DescribeWarnings(health);
  std::map<std::string, std::uint64_t> unsupported;
  for (const NodeResponse& node : nodes) {
    if (node.status.is_null()) continue;
    for (const Json& warning : node.status.value("warnings", Json::array())) {
      warnings.push_back("node " + node.name + ": " + warning.get<std::string>());
    }
    for (const Json& call : node.status.value("unsupported_calls", Json::array())) {
      unsupported[call["call"].get<std::string>()] += call["count"].get<std::uint64_t>();
    }
  }
  for (const auto& [call, count] : unsupported) {
    warnings.push_back("unsupported call " + call + " was refused " +
                       (count == 1 ? "once" : fmt::format("{} times", count)));
  }
  return warnings;
}

void PrintNodes(const std::vector<NodeResponse>& nodes) {
  for (const NodeResponse& node : nodes) {
    if (node.status.is_null()) {
      std::printf("%-8s %-21s down  version %s\n", node.name.c_str(), node.address.c_str(),
                  node.version.c_str());
      continue;
    }
    std::printf("%-8s %-21s up %.0f s, store %s, cluster %s  version %s\n", node.name.c_str(),
                node.address.c_str(), node.status["uptime_seconds"].get<double>(),
                node.status["store_id"].dump().c_str(), node.status["cluster_id"].dump().c_str(),
                node.version.c_str());
  }
}

// Prints the cluster version if a node holds it back, which normally happens only during an
// upgrade.
void PrintClusterVersion(const std::vector<NodeResponse>& nodes) {
  for (const NodeResponse& node : nodes) {
    // Nodes of earlier versions omit this field.
    const std::string held_by = node.status.value("cluster_version_held_by", "");
    if (node.status.value("cluster_version_is_on_hold", false)) {
      std::printf("cluster version %s, held until `rutile upgrade finalize`\n",
                  node.status["cluster_version"].dump().c_str());
      return;
    }
    if (held_by.empty()) continue;
    std::printf("cluster version %s, held by node %s\n",
                node.status["cluster_version"].dump().c_str(), held_by.c_str());
    return;
  }
}

// Prints the GC safe point and the GC progress summed over all nodes.
void PrintGcProgress(const std::vector<NodeResponse>& nodes) {
  mvcc::Timestamp safe_point;
  std::uint64_t removed = 0, waiting = 0;
  for (const NodeResponse& node : nodes) {
    // Nodes of earlier versions omit this field.
    const Json gc = node.status.value("garbage", Json::object());
    safe_point = std::max(safe_point, mvcc::Timestamp(gc.value("safe_point", 0UL)));
    removed += gc.value("records_removed", 0UL);
    waiting += gc.value("waiting_regions", 0UL);
  }
  if (safe_point.IsZero()) return PrintLine("\ngarbage of transactions: none is removed yet");
  const auto seconds = static_cast<std::time_t>(mvcc::PhysicalMillis(safe_point) / 1000);
  PrintLine(
      fmt::format("\ngarbage of transactions: up to {:%F %T} UTC; {} records removed since the "
                  "nodes started, {} regions to go",
                  fmt::gmtime(seconds), removed, waiting));
}

struct StatusFlags {
  ClientFlags client = {};
  bool as_json = false;
  bool hot = false;
  bool all = false;
  int wait_seconds = 0;
  std::optional<std::uint64_t> region = {};
  RegionKey key = {};
};

// If --key is given, sets --region to the region that contains the key. It has its own session,
// because a placement call binds a session to one cluster.
Status FindRegion(StatusFlags* flags) {
  if (!flags->key.text) return {};
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags->client));
  RUTILE_ASSIGN_OR_RETURN(const auto region_key, flags->key.EncodeAsBoundary(*session));
  pdpb::GetRegionRequest request;
  request.mutable_header()->set_caller_id(codec::kExactBoundariesCaller);
  request.set_region_key(*region_key);
  RUTILE_ASSIGN_OR_RETURN(const auto response, session->CallPlacement<pdpb::GetRegionResponse>(
                                                   "/pdpb.PD/GetRegion", std::move(request)));
  if (!response.has_region())
    return Status(Code::kUnavailable, "placement has no region for that key");
  flags->region = response.region().id();
  return {};
}

// Drops all replicas except those of `region`. Fails if that leaves none.
Status SelectRegion(std::uint64_t region, std::vector<NodeResponse>* nodes) {
  bool is_found = false, have_all_responded = true;
  for (NodeResponse& node : *nodes) {
    if (node.status.is_null()) {
      have_all_responded = false;
      continue;
    }
    auto& replicas = node.status["replicas"].get_ref<Json::array_t&>();
    std::erase_if(replicas, [region](const Json& replica) { return replica["region"] != region; });
    node.status.erase("unlisted");
    is_found = is_found || !replicas.empty();
  }
  if (is_found) return {};
  if (have_all_responded) {
    return Status(Code::kNotFound,
                  fmt::format("region {} does not exist; see `rutile region list`", region));
  }
  return Status(Code::kUnavailable,
                fmt::format("region {}: no reachable node has a replica of it", region));
}

// Returns the number of regions, including placement's. It is an estimate if a node has omitted
// replicas from its status while regions have no leader.
std::size_t CountRegions(const std::vector<NodeResponse>& nodes) {
  std::set<std::uint64_t> regions;
  std::size_t leaders = 0, max_replicas = 0;
  bool has_all = true;
  for (const NodeResponse& node : nodes) {
    if (node.status.is_null()) continue;
    const Json& replicas = node.status["replicas"];
    const Json unlisted = node.status.value("unlisted", Json::object());
    has_all = has_all && unlisted.empty();
    leaders += unlisted.value("leads", 0UL);
    max_replicas = std::max(max_replicas, replicas.size() + unlisted.value("replicas", 0UL));
    for (const Json& replica : replicas) {
      regions.insert(replica["region"].get<std::uint64_t>());
      if (replica["role"] == "leader") ++leaders;
    }
  }
  return has_all ? regions.size() : std::max(leaders, max_replicas);
}

// Returns the hot ranges of all nodes in descending order of CPU usage.
Json CollectHotRanges(const std::vector<NodeResponse>& nodes) {
  std::vector<Json> ranges;
  for (const NodeResponse& node : nodes) {
    if (node.status.is_null()) continue;
    // Nodes of earlier versions omit this field.
    for (const Json& range : node.status.value("hot", Json::array())) {
      ranges.emplace_back(range)["node"] = node.name;
    }
  }
  std::ranges::sort(ranges, std::greater(),
                    [](const Json& range) { return range.value("processors", 0.0); });
  return ranges;
}

void PrintHotRanges(const Json& ranges) {
  if (ranges.empty()) {
    std::printf("\nno range was busy in the last ten seconds\n");
    return;
  }
  std::printf("\n%-7s %-8s %9s %9s %9s %6s  %s\n", "region", "node", "reads/s", "writes/s", "KiB/s",
              "cores", "keys");
  for (const Json& range : ranges) {
    std::printf("%-7s %-8s %9.0f %9.0f %9.0f %6.2f  [\"%s\", \"%s\")\n",
                range["region"].dump().c_str(), range.value("node", "").c_str(),
                range.value("reads_per_second", 0.0), range.value("writes_per_second", 0.0),
                range.value("bytes_per_second", 0.0) / 1024, range.value("processors", 0.0),
                range.value("start_key", "").c_str(), range.value("end_key", "").c_str());
    if (!range.contains("key")) continue;
    std::printf("        hot key \"%s\": %.0f requests/s; no split can spread those\n",
                range.value("key", "").c_str(), range.value("key_requests_per_second", 0.0));
  }
}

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

constexpr char kReplicaRow[] =
    "{:7} {:10} {:8} {:15} {:>6} {:>10} {:>10} {:>10} {:>10} {:>8} {:>8} {:>8}";

void PrintHeader() {
  PrintLine("\n" + fmt::format(kReplicaRow, "region", "kind", "node", "role", "term", "applied",
                               "durable", "committed", "last", "lag", "KiB", "segments"));
}

void PrintReplica(const std::string& node, const Json& replica) {
  const auto field = [&](const char* name) { return replica.value(name, 0UL); };
  PrintLine(fmt::format(
      kReplicaRow, replica["region"].dump(), replica.value("kind", ""), node,
      replica.value("role", "") + (replica.value("quiet", false) ? ", quiet" : ""), field("term"),
      field("applied"), field("durable"), field("committed"), field("last"), LagOf(replica),
      (field("log_bytes_in_memory") + 1023) / 1024, field("log_segments")));
  if (replica.contains("frozen_for")) {
    PrintLine("        frozen, to be merged into region " + replica["frozen_for"].dump());
  }
  for (const Json& peer : replica["peers"]) {
    if (Number(peer, "lag") == 0 && peer["active"].get<bool>()) continue;
    PrintLine(fmt::format("        follower on store {}: {}, {} entries behind{}",
                          peer["store"].dump(), peer.value("state", ""), peer["lag"].dump(),
                          peer["active"].get<bool>() ? "" : ", silent"));
  }
}

void PrintTotals(const NodeResponse& node) {
  // These are the totals of the replicas that the node did not list.
  const Json unlisted = node.status.value("unlisted", Json::object());
  std::size_t leaders = unlisted.value("leads", 0UL);
  std::size_t hibernated = unlisted.value("quiet", 0UL);
  std::uint64_t bytes = unlisted.value("log_bytes_in_memory", 0UL);
  for (const Json& replica : node.status["replicas"]) {
    if (replica["role"] == "leader") ++leaders;
    if (replica.value("quiet", false)) ++hibernated;
    bytes += Number(replica, "log_bytes_in_memory");
  }
  std::printf("%-8s %9zu %9zu %9zu %9llu\n", node.name.c_str(),
              node.status["replicas"].size() + unlisted.value("replicas", 0UL), leaders, hibernated,
              static_cast<unsigned long long>((bytes + 1023) / 1024));
}

// Prints per-node totals and the abnormal replicas, for a cluster with too many regions to list.
void PrintSummary(const std::vector<NodeResponse>& nodes, std::size_t regions) {
  std::printf("\n%-8s %9s %9s %9s %9s\n", "node", "replicas", "leads", "quiet", "log KiB");
  for (const NodeResponse& node : nodes) PrintTotals(node);
  std::size_t abnormal = 0;
  for (const NodeResponse& node : nodes) {
    for (const Json& replica : node.status["replicas"]) {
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

// Every line starts with a label, so that no script takes it for the row of a node or a replica.
void PrintOverview(const std::vector<NodeResponse>& nodes, std::size_t regions,
                   const node::Health& health, std::size_t warnings, const Json& survival) {
  const auto count_of = [](std::size_t count, const char* noun) {
    return count == 0 ? "" : fmt::format(", {} {}{}", count, noun, count == 1 ? "" : "s");
  };
  std::map<std::string, std::size_t> nodes_by_version;
  for (const NodeResponse& node : nodes) ++nodes_by_version[node.version];
  std::string versions;
  for (const auto& [version, count] : nodes_by_version) {
    versions += (versions.empty() ? "" : ", ") + version;
    if (count < nodes.size()) versions += fmt::format(" on {}", count);
  }
  const auto responding =
      std::ranges::count_if(nodes, [](const NodeResponse& node) { return !node.status.is_null(); });
  PrintLine(fmt::format("health:   {}{}{}", health.healthy() ? "healthy" : "not healthy",
                        count_of(DescribeProblems(health).size(), "problem"),
                        count_of(warnings, "warning")));
  PrintLine(fmt::format("nodes:    {} of {} responding", responding, nodes.size()));
  PrintLine(fmt::format("regions:  {}, including placement's", regions));
  PrintLine("version:  " + versions);
  for (const Json& level : survival["levels"]) PrintLine("survival: " + level.value("summary", ""));
  PrintLine("");
}

void PrintStatusText(const StatusFlags& flags, std::vector<NodeResponse> nodes,
                     const node::Health& health, const Json& survival) {
  const std::vector<std::string> warnings = StatusWarnings(nodes, health);
  const std::size_t regions = CountRegions(nodes);
  if (!flags.region) PrintOverview(nodes, regions, health, warnings.size(), survival);
  PrintNodes(nodes);
  std::erase_if(nodes, [](const NodeResponse& node) { return node.status.is_null(); });
  PrintClusterVersion(nodes);
  if (flags.hot) {
    PrintHotRanges(CollectHotRanges(nodes));
  } else if (!flags.all && regions > kMaxListedRegions) {
    PrintSummary(nodes, regions);
  } else {
    PrintHeader();
    for (const NodeResponse& node : nodes) {
      for (const Json& replica : node.status["replicas"]) PrintReplica(node.name, replica);
    }
  }
  PrintGcProgress(nodes);
  PrintHealth(health, warnings);
}

void PrintStatusJson(const StatusFlags& flags, const std::vector<NodeResponse>& nodes,
                     const node::Health& health, const Json& survival) {
  Json out = {{"healthy", health.healthy()},
              {"complaints", DescribeProblems(health)},
              {"problems", ParseJson<Json>(node::HealthJson(health))["problems"]},
              {"warnings", StatusWarnings(nodes, health)},
              {"survival", survival}};
  if (flags.region) out["region"] = *flags.region;
  if (flags.hot) out["hot"] = CollectHotRanges(nodes);
  out["nodes"] = Json::array();
  for (const NodeResponse& node : nodes) {
    Json entry = {{"name", node.name},
                  {"address", node.address},
                  {"build", node.version},
                  {"status", node.status}};
    if (!node.error.empty()) entry["error"] = node.error;
    out["nodes"].push_back(std::move(entry));
  }
  PrintLine(DumpJson(out, 2));
}

// Repeats FetchHealth() until the cluster is healthy, access is denied or `wait` has passed.
Result<ClusterHealth> AwaitHealth(ClientSession& session, node::StatusScope scope, Duration wait) {
  constexpr Duration kHealthPollInterval = Milliseconds(500);
  const Instant deadline = session.Now() + wait;
  const auto is_final = [](const Result<ClusterHealth>& cluster) {
    return cluster.ok() ? cluster.value().health.healthy() : client::IsDenial(cluster.status());
  };
  for (;; std::this_thread::sleep_for(kHealthPollInterval)) {
    // Listing all replicas is too expensive to repeat.
    if (!scope.is_brief && session.Now() < deadline &&
        !is_final(FetchHealth(session, {.is_brief = true})))
      continue;
    Result<ClusterHealth> cluster = FetchHealth(session, scope);
    if (is_final(cluster) || session.Now() >= deadline) return cluster;
  }
}

Result<int> RunStatus(StatusFlags flags) {
  flags.client.allows_mixed_clusters = true;
  RUTILE_RETURN_IF_ERROR(FindRegion(&flags));
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  const bool lists_all = !flags.region && !flags.hot && (flags.as_json || flags.all);
  const node::StatusScope scope{.is_brief = !lists_all,
                                .region = RegionId(flags.region.value_or(0))};
  Result<ClusterHealth> cluster = AwaitHealth(*session, scope, Seconds(flags.wait_seconds));
  if (!cluster.ok()) return FailWithoutVerdict(cluster.status());
  const node::Health health = cluster.value().health;
  std::vector<NodeResponse> nodes = ParseResponses(cluster.value().members);
  if (flags.region) RUTILE_RETURN_IF_ERROR(SelectRegion(*flags.region, &nodes));
  const Json survival = SurvivalOf(cluster.value());
  flags.as_json ? PrintStatusJson(flags, nodes, health, survival)
                : PrintStatusText(flags, std::move(nodes), health, survival);
  return ExitCodeOf(health);
}

}  // namespace

void AddStatus(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "status", "Show cluster health, nodes and replica progress; exits with 4 if unhealthy");
  auto flags = std::make_shared<StatusFlags>();
  flags->client.AddTo(*command);
  command->add_flag("--all", flags->all, "List all regions, even in a large cluster");
  CLI::Option* region =
      command->add_option("--region", flags->region, "Show only the region with this id");
  flags->key.AddTo(*command, "--key", "Show only the region that contains this key");
  flags->client.AddKeyspaceTo(*command);
  command->add_flag("--json", flags->as_json,
                    "Print JSON, with all regions unless some are selected");
  command
      ->add_flag("--hot", flags->hot,
                 "Show hot ranges and keys with their request rates instead of replicas")
      ->excludes(region)
      ->excludes("--key")
      ->excludes("--all");
  command
      ->add_option("--wait-seconds", flags->wait_seconds,
                   "Maximum time to wait until the cluster is healthy (default: 0)")
      ->check(CLI::NonNegativeNumber)
      ->excludes("--key");
  OnRunWithCode(*command, exit_code, [flags] { return RunStatus(*flags); });
}

}  // namespace rutile::cmd
