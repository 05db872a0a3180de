// The views of the cluster and its nodes as they are now.

#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "console/api/findings.h"
#include "console/api/views.h"
#include "node/health/health_monitor.h"
#include "node/status/status_codec.h"

namespace rutile::rpc::console {
namespace {

Json FindingsJson(Gatherer& cluster, const Gathered& recent) {
  const std::vector<monitoring::EventPtr> events = cluster.sources().events.Find(
      {.since_ms = cluster.now_ms() - kFlappingWindowMs, .kinds = {"node"}},
      monitoring::EventJournal::kMaxEventsPerKind);
  Json list = Json::array();
  for (const Finding& finding : Diagnose(recent.samples(), events)) {
    list.push_back({{"kind", finding.kind},
                    {"node", finding.node},
                    {"region", finding.key ? RegionOfKey(cluster.node(), *finding.key) : Json()},
                    {"key", finding.key ? KeyJson(*finding.key) : Json()},
                    {"series", finding.series ? Json(InfoOf(*finding.series).name) : Json()},
                    {"what", finding.what},
                    {"do", finding.action}});
  }
  return list;
}

// A status has region boundaries as they are stored. This adds the forms that the other views have.
Json WithDecodedBoundaries(Json status) {
  if (!status.contains("replicas")) return status;
  for (Json& replica : status.at("replicas")) {
    for (const std::string side : {"start", "end"}) {
      const Result<std::string> stored = ParseKeyText(replica.value(side + "_key", ""));
      replica[side] = KeyJson(stored.ok() ? stored.value() : "");
    }
  }
  return status;
}

}  // namespace

Result<Json> OverviewView(Gatherer& cluster, const HttpRequest&) {
  node::Node& node = cluster.node();
  const Gathered recent = cluster.Gather(GatherRequest::RECENT);
  const node::Health health = node.health().Evaluate();
  const Json problems = ParseJson<Json>(node::ToJson(node::ToHealthStatus(health)));
  const Json state = cluster.DescribeCluster();
  const bool has_keyspaces = node.identity().api == codec::ApiVersion::kV2;
  std::uint64_t up = 0, bytes = 0, requests = 0;
  for (const Json& one : state.at("nodes")) {
    bytes += one.at("bytes").get<std::uint64_t>();
    if (one.at("health") != "up") continue;
    ++up;
    requests += one.at("requests_per_second").get<std::uint64_t>();
  }
  return Json{{"now_ms", cluster.now_ms()},
              {"node", node.identity().name},
              {"cluster_id", ToString(node.identity().cluster)},
              {"placement_leader", state.at("placement_leader")},
              {"healthy", health.healthy()},
              {"problems", problems.at("problems")},
              {"warnings", problems.at("warnings")},
              {"survival", problems.at("survival")},
              {"findings", FindingsJson(cluster, recent)},
              {"nodes", {{"total", state.at("nodes").size()}, {"up", up}}},
              {"regions",
               {{"total", state.at("regions")},
                {"unavailable", health.unavailable_regions},
                {"under_replicated", health.under_replicated_regions}}},
              {"replicas", state.at("replicas")},
              {"keyspaces", has_keyspaces ? node.placement().View()->keyspaces.size() : 0},
              {"bytes", bytes},
              {"requests_per_second", requests},
              {"moves", state.at("moves_under_way")},
              {"unreachable", recent.unreachable}};
}

Result<Json> NodesView(Gatherer& cluster, const HttpRequest&) {
  const Gathered gathered = cluster.Gather(GatherRequest::PROCESS);
  std::map<std::string, Json> processes = gathered.json();
  std::map<std::string, std::uint64_t> disk_bytes;
  for (const placement::StoreStatus& store : cluster.node().placement().Stores()) {
    disk_bytes[store.info.name] = store.heartbeat.process_info.disk_mib << 20;
  }
  Json state = cluster.DescribeCluster();
  for (Json& one : state.at("nodes")) {
    const auto name = one.at("name").get<std::string>();
    one["disk_bytes"] = disk_bytes[name];
    one["process"] = processes[name];
  }
  return Json{{"nodes", std::move(state.at("nodes"))},
              {"placement_leader", state.at("placement_leader")},
              {"unreachable", gathered.unreachable}};
}

Result<Json> NodeView(Gatherer& cluster, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const StoreId store, NodeParam(request, "name", cluster.node()));
  const Gathered gathered = cluster.Gather(
      GatherRequest::STATUS, {store.IsZero() ? cluster.node().identity().store : store});
  if (!gathered.parts.empty())
    return WithDecodedBoundaries(ParseJson<Json>(gathered.parts.begin()->second.json()));
  return Status(Code::kUnavailable,
                "the node did not report its status; it is down, its disk is stalled, or it runs "
                "an earlier release");
}

Result<Json> SettingsView(Gatherer& cluster, const HttpRequest&) {
  const Gathered gathered = cluster.Gather(GatherRequest::SETTINGS);
  std::map<std::string, Json> by_name;
  for (const auto& [node, settings] : gathered.json()) {
    for (const Json& setting : settings) {
      Json& row = by_name[setting.at("name").get<std::string>()];
      row["name"] = setting.at("name");
      row["description"] = setting.at("description");
      row["nodes"][node] = {{"value", setting.at("value")}, {"origin", setting.at("origin")}};
    }
  }
  Json list = Json::array();
  for (auto& [name, row] : by_name) list.push_back(std::move(row));
  return Json{{"settings", std::move(list)}, {"unreachable", gathered.unreachable}};
}

}  // namespace rutile::rpc::console
