#include "api/pd_http/pd_json.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstddef>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <utility>

#include "api/common/convert.h"
#include "api/pd_http/pd_body.h"
#include "api/pd_http/pd_region_json.h"
#include "base/diagnostics/log.h"
#include "base/hex.h"
#include "base/json.h"
#include "proto/keyspacepb.pb.h"
#include "proto/metapb.pb.h"

namespace rutile::rpc {
namespace {

using Json = nlohmann::ordered_json;
using placement::Placement;
using placement::StoreState;
using placement::StoreStatus;

// Formats a time in RFC 3339, without its milliseconds.
std::string Utc(std::uint64_t ms) {
  const std::string time = FormatUtcTime(ms);
  return time.substr(0, time.find('.')) + "Z";
}

// Formats a duration as Go does, such as "1h2m3s".
std::string Uptime(std::uint64_t seconds) {
  if (seconds < 60) return fmt::format("{}s", seconds);
  if (seconds < 3600) return fmt::format("{}m{}s", seconds / 60, seconds % 60);
  return fmt::format("{}h{}m{}s", seconds / 3600, seconds / 60 % 60, seconds % 60);
}

Json MemberJson(const std::string& scheme, const placement::Member& member,
                const std::vector<StoreStatus>& stores) {
  const std::string url = scheme + "://" + member.address;
  Json json = {{"name", member.name},
               {"member_id", member.store.value()},
               {"peer_urls", {url}},
               {"client_urls", {url}}};
  for (const StoreStatus& store : stores) {
    if (store.info.id != member.store) continue;
    json["binary_version"] = "v" + store.info.version;
    json["git_hash"] = store.heartbeat.process_info.commit;
  }
  return json;
}

// The members are in PD's order, because scripts select lines by their position.
Json StoreJson(const schedule::ClusterInfo& cluster_info, const StoreStatus& store,
               std::uint64_t now_ms) {
  metapb::Store meta;
  ToProto(store.state, &meta);
  const placement::ProcessInfo& process = store.heartbeat.process_info;
  Json labels = Json::array();
  for (const auto& [key, value] : store.labels) labels.push_back({{"key", key}, {"value", value}});
  Json json = {{"id", store.info.id.value()},
               {"address", store.info.address},
               {"state", static_cast<int>(meta.state())},
               {"labels", std::move(labels)},
               {"version", store.info.version},
               {"peer_address", store.info.address},
               {"status_address", store.heartbeat.config_address()},
               {"git_hash", process.commit}};
  const auto store_index = cluster_info.store_indexes.find(store.info.id);
  const schedule::ClusterInfo::StoreTotals totals = store_index == cluster_info.store_indexes.end()
                                                        ? schedule::ClusterInfo::StoreTotals()
                                                        : cluster_info.totals[store_index->second];
  const std::uint64_t used_mib = PdMib(totals.bytes);
  // Earlier releases do not report the size of their disk.
  const std::uint64_t disk_mib =
      process.disk_mib != 0 ? process.disk_mib : store.heartbeat.free_mib + used_mib;
  const placement::PdSettings::Store settings = cluster_info.settings.StoreOf(store.info.id);
  const auto score = [](std::uint64_t amount, double weight) {
    return GoNumber(static_cast<double>(amount) / std::max(weight, 1e-6));
  };
  const placement::NodeLoad& load = store.heartbeat.load;
  Json status = {{"capacity", fmt::format("{}MiB", disk_mib)},
                 {"available", fmt::format("{}MiB", store.heartbeat.free_mib)},
                 {"used_size", fmt::format("{}MiB", used_mib)},
                 {"leader_count", totals.leaders},
                 {"leader_weight", GoNumber(settings.leader_weight)},
                 {"leader_score", score(totals.leaders, settings.leader_weight)},
                 {"leader_size", PdMib(totals.led_bytes)},
                 {"region_count", totals.regions},
                 {"region_weight", GoNumber(settings.region_weight)},
                 {"region_score", score(used_mib, settings.region_weight)},
                 {"region_size", used_mib},
                 {"slow_score", store.heartbeat.is_slow ? 100 : 1}};
  status["slow_trend"] = {{"cause_value", load.write_p99_us},
                          {"result_value", load.requests_per_second}};
  if (process.started_ms != 0) {
    json["start_timestamp"] = process.started_ms / 1000;
    status["start_ts"] = Utc(process.started_ms);
  }
  json["deploy_path"] = process.deploy_path;
  if (store.heartbeat_age) {
    const auto age_ms = std::chrono::duration_cast<std::chrono::milliseconds>(*store.heartbeat_age);
    const std::uint64_t heartbeat_ms = now_ms - static_cast<std::uint64_t>(age_ms.count());
    json["last_heartbeat"] = heartbeat_ms * 1'000'000;
    status["last_heartbeat_ts"] = Utc(heartbeat_ms);
  }
  if (process.started_ms != 0) {
    const std::uint64_t last_seen_ms = std::max(store.heartbeat.wall_ms, process.started_ms);
    status["uptime"] = Uptime((last_seen_ms - process.started_ms) / 1000);
  }
  json["node_state"] = static_cast<int>(meta.node_state());
  json["state_name"] = PdStateName(store, cluster_info.max_down_time);
  return {{"store", std::move(json)}, {"status", std::move(status)}};
}

Json KeyspaceAsJson(const placement::Keyspace& keyspace) {
  const auto state = static_cast<keyspacepb::KeyspaceState>(keyspace.state);
  return {{"id", keyspace.id},
          {"name", keyspace.name},
          {"state", keyspacepb::KeyspaceState_Name(state)},
          {"created_at", keyspace.created_at},
          {"state_changed_at", keyspace.state_changed_at},
          {"config", keyspace.config}};
}

}  // namespace

std::string PdHealth(const std::string& scheme, const std::vector<placement::Member>& members,
                     const std::vector<StoreStatus>& stores) {
  constexpr Duration kMaxHealthyHeartbeatAge = Seconds(5);
  Json json = Json::array();
  for (const placement::Member& member : members) {
    const bool is_healthy = std::ranges::any_of(stores, [&](const StoreStatus& store) {
      return store.info.id == member.store && store.heartbeat_age &&
             *store.heartbeat_age <= kMaxHealthyHeartbeatAge;
    });
    json.push_back({{"name", member.name},
                    {"member_id", member.store.value()},
                    {"client_urls", {scheme + "://" + member.address}},
                    {"health", is_healthy}});
  }
  return DumpJson(json);
}

std::string PdMember(const std::string& scheme, const placement::Member& member,
                     const std::vector<StoreStatus>& stores) {
  return DumpJson(MemberJson(scheme, member, stores));
}

std::string PdMembers(const std::string& scheme, const Placement& placement) {
  const std::vector<StoreStatus> stores = placement.Stores();
  Json json = {{"header", {{"cluster_id", placement.cluster().value()}}},
               {"members", Json::array()}};
  for (const placement::Member& member : placement.members()) {
    json["members"].push_back(MemberJson(scheme, member, stores));
  }
  if (const std::optional<placement::Member> leader = placement.Leader()) {
    json["leader"] = MemberJson(scheme, *leader, stores);
    json["etcd_leader"] = json["leader"];
  }
  return DumpJson(json);
}

std::string_view PdStateName(const StoreStatus& store, Duration max_down_time) {
  if (store.state == StoreState::kTombstone) return "Tombstone";
  if (store.state == StoreState::kDecommissioning) return "Offline";
  if (!store.heartbeat_age || *store.heartbeat_age > max_down_time) return "Down";
  return *store.heartbeat_age > schedule::kDisconnectedAfter ? "Disconnected" : "Up";
}

std::string PdStores(const schedule::ClusterInfo& cluster_info,
                     const std::vector<StoreStatus>& stores, std::uint64_t now_ms) {
  Json json = {{"count", stores.size()}, {"stores", Json::array()}};
  for (const StoreStatus& store : stores) {
    json["stores"].push_back(StoreJson(cluster_info, store, now_ms));
  }
  return DumpJson(json);
}

std::string PdStore(const schedule::ClusterInfo& cluster_info, const StoreStatus& store,
                    std::uint64_t now_ms) {
  return DumpJson(StoreJson(cluster_info, store, now_ms));
}

std::string PdLabels(const std::vector<StoreStatus>& stores) {
  std::set<std::pair<std::string, std::string>> labels;
  for (const StoreStatus& store : stores) labels.insert(store.labels.begin(), store.labels.end());
  Json json = Json::array();
  for (const auto& [key, value] : labels) json.push_back({{"key", key}, {"value", value}});
  return DumpJson(json);
}

std::string PdSchedulers(const std::vector<StoreStatus>& stores) {
  Json json = Json::array();
  for (const std::string_view name : kPausableSchedulers) json.push_back(name);
  const bool is_any_draining = std::ranges::any_of(
      stores, [](const StoreStatus& store) { return store.state == StoreState::kDraining; });
  if (is_any_draining) json.push_back(kEvictLeaderScheduler);
  return DumpJson(json);
}

std::string PdPausedSchedulers(const schedule::TemporaryLimits& limits, bool with_times) {
  Json json = Json::array();
  for (const auto& [name, pause] : limits.by_name) {
    if (std::ranges::count(kPausableSchedulers, name) == 0) continue;
    const Json period = {{"name", name},
                         {"paused_at", Utc(pause.set_at_ms)},
                         {"resume_at", Utc(pause.expires_at_ms)}};
    json.push_back(with_times ? period : Json(name));
  }
  return DumpJson(json);
}

std::string PdEvictedStores(const std::vector<StoreStatus>& stores) {
  Json ranges = Json::object();
  for (const StoreStatus& store : stores) {
    if (store.state != StoreState::kDraining) continue;
    ranges[ToString(store.info.id)] = {{{"start-key", ""}, {"end-key", ""}}};
  }
  return DumpJson(Json{{"store-id-ranges", std::move(ranges)}});
}

std::string PdKeyspace(const placement::Keyspace& keyspace) {
  return DumpJson(KeyspaceAsJson(keyspace));
}

std::string PdKeyspaces(const std::vector<const placement::Keyspace*>& page,
                        const std::string& next_page_token) {
  Json keyspaces;  // As in PD, an empty page is null.
  for (const placement::Keyspace* keyspace : page) keyspaces.push_back(KeyspaceAsJson(*keyspace));
  return DumpJson(Json{{"keyspaces", std::move(keyspaces)}, {"next_page_token", next_page_token}});
}

std::string PdMinResolvedTs(std::uint64_t min, const std::map<StoreId, std::uint64_t>* stores) {
  nlohmann::json by_store;
  if (stores != nullptr) {
    for (const auto& [id, timestamp] : *stores) by_store[ToString(id)] = timestamp;
  }
  return DumpJson(nlohmann::json{{"min_resolved_ts", min},
                                 {"is_real_time", true},
                                 {"stores_min_resolved_ts", std::move(by_store)}});
}

}  // namespace rutile::rpc
