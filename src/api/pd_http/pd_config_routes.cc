// The configuration routes of PD and of TiKV, which TiDB's SHOW CONFIG lists. They show a
// setting under its name in PD or TiKV where it has one; see docs/from-tikv.md.

#include <fmt/core.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>

#include "api/admin/node_changes.h"
#include "api/pd_http/pd_json.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "api/pd_http/pd_rule_json.h"
#include "api/pd_http/rule_update.h"
#include "base/json.h"
#include "base/units.h"
#include "config/setting.h"

namespace rutile::rpc {
namespace {

using ConfigJson = nlohmann::json;

// Converts the value of a setting to the notation of TiKV and PD.
ConfigJson ToConfigItem(const config::Setting& setting, const std::string& value) {
  if (!setting.range) return value;
  if (setting.name.ends_with("-ms")) return value + "ms";
  if (setting.name.ends_with("-seconds")) return value + "s";
  const std::uint64_t number = config::ParseNumber(value).value_or(0);
  if (setting.name.ends_with("-bytes") && !setting.is_number_in_tikv) return FormatSize(number);
  return number;
}

// Adds `setting` under `dotted_name`, unless it has no such name or no value.
void AddConfigItem(const config::Setting& setting, std::string_view dotted_name,
                   const SettingValues& values, ConfigJson& items) {
  const auto found = values.find(setting.name);
  if (dotted_name.empty() || found == values.end()) return;
  std::string path = fmt::format("/{}", dotted_name);
  std::ranges::replace(path, '.', '/');
  items[ConfigJson::json_pointer(path)] = ToConfigItem(setting, found->second);
}

ConfigJson ReplicationConfig(const placement::Placement& placement) {
  const std::shared_ptr<const placement::State> state = placement.View();
  const placement::Rule* stored = placement::RuleSet::Of(*state).FindDefaultRule();
  const placement::Rule rule = stored != nullptr ? *stored : placement::DefaultRule();
  return {{"max-replicas", placement.replicas()},
          {"location-labels", fmt::format("{}", fmt::join(rule.replicas.location_labels, ","))},
          {"isolation-level", rule.replicas.isolation_level},
          {"strictly-match-label", "false"},
          {"enable-placement-rules", "true"}};
}

Result<placement::RulePatch> EditDefaultRule(const ReplicationChange& change,
                                             const CurrentRules& current,
                                             schedule::SchedulingRules* /*scheduling*/) {
  const placement::Rule* stored = current.rules.FindDefaultRule();
  if (stored == nullptr || stored->replicas.count != 0) {
    return Status(Code::kFailedPrecondition,
                  "the rule pd/default was deleted, or no longer follows the replication "
                  "configuration; please update rule instead");
  }
  placement::Rule rule = *stored;
  rule.replicas.count = change.replicas.value_or(0);
  if (change.location_labels) rule.replicas.location_labels = *change.location_labels;
  if (change.isolation_level) rule.replicas.isolation_level = *change.isolation_level;
  return placement::RulePatch{.rules = {rule}};
}

Result<HttpResponse> SetReplicationConfig(StoreCaller& stores, const HttpRequest& request) {
  node::Node& node = stores.node();
  constexpr char kSuccess[] = "The config is updated.";
  RUTILE_ASSIGN_OR_RETURN(const ReplicationChange change, ParseReplicationConfig(request.body));
  if (change.location_labels || change.isolation_level) {
    return UpdateRules(stores, /*guard=*/nullptr, request, kSuccess,
                       std::bind_front(EditDefaultRule, change));
  }
  if (change.replicas) {
    RUTILE_RETURN_IF_ERROR(AwaitStatus(
        [&](auto done) { SetReplicas(node.placement(), *change.replicas, std::move(done)); }));
    // GET config reads this node's copy. The change is made even if the wait fails.
    static_cast<void>(AwaitCurrentState(node.placement()));
  }
  return HttpMessage(200, kSuccess);
}

Result<HttpResponse> SetPdConfig(Guard* guard, StoreCaller& stores, const HttpRequest& request) {
  if (request.Param("ttlSecond")) return SetTemporaryConfig(stores.node(), request);
  if (guard != nullptr) {
    if (auto denial = AuthorizeHttp(*guard, request, kOperatorRights)) return *std::move(denial);
  }
  return SetReplicationConfig(stores, request);
}

// FLASHBACK CLUSTER reads the merge limit, sets it to zero, and restores it at the end.
Result<HttpResponse> SetScheduleConfig(StoreCaller& stores, const HttpRequest& request) {
  if (request.Param("ttlSecond")) return SetTemporaryConfig(stores.node(), request);
  RUTILE_ASSIGN_OR_RETURN(const auto limit, ParseScheduleConfig(request.body));
  const auto edit = [&limit](const CurrentRules&, schedule::SchedulingRules* rules) {
    rules->merge_limit = limit;
    return placement::RulePatch();
  };
  return UpdateRules(stores, /*guard=*/nullptr, request, "The config is updated.", edit);
}

ConfigJson PdConfig(node::Node& node, const PdApiOptions& options) {
  const std::string schedule = PdScheduleConfig(
      node.placement().View()->etcd, node.cluster_clock().WallMillis(), RegionBytesOf(options));
  ConfigJson config = {{"cluster-version", node::kReportedVersion},
                       {"replication", ReplicationConfig(node.placement())},
                       {"schedule", ParseJson<ConfigJson>(schedule)}};
  const SettingValues values = options.settings();
  const config::Registry registry;
  for (const config::Setting& setting : registry.settings()) {
    AddConfigItem(setting, setting.pd_name, values, config);
  }
  return config;
}

ConfigJson TikvConfig(const node::Node& node, const SettingValues& settings) {
  const int api_version = node.identity().api == codec::ApiVersion::kV2 ? 2 : 1;
  ConfigJson config = {
      {"storage", {{"api-version", api_version}, {"enable-ttl", true}, {"engine", "raft-kv"}}},
      {"import", {{"num-threads", 1}}},
      // TiDB reads the interval once a minute even without log backup, and warns if it is missing.
      {"log-backup", {{"enable", false}, {"max-flush-interval", "3m"}}}};
  const config::Registry registry;
  for (const auto& [name, value] : settings) {
    const config::Setting& setting = *registry.Find(name);
    AddConfigItem(setting, setting.tikv_name, settings, config);
    if (setting.visibility == config::Visibility::kPublic) config["rutile"][name] = value;
  }
  if (const auto found = settings.find("region-bytes"); found != settings.end()) {
    const std::uint64_t bytes = config::ParseNumber(found->second).value_or(0);
    config["coprocessor"]["region-max-size"] = FormatSize(bytes + bytes / 2);
    // Rutile does not split by keys, but importers do. They get the limit that TiKV derives.
    constexpr std::uint64_t kKeysPerMib = 10'000;
    config["coprocessor"]["region-split-keys"] = bytes * kKeysPerMib >> 20;
  }
  return config;
}

// Under access control, the settings need the same rights as `rutile config show`. The status port
// cannot check those, so it shows only what clients need there.
HttpResponse GetTikvConfig(const node::Node& node, const PdApiOptions& options,
                           const HttpRequest& request) {
  if (options.guard != nullptr) {
    auto denial = AuthorizeHttp(*options.guard, request, "/rutile.Operator/GetSettings");
    if (denial) return *std::move(denial);
  }
  SettingValues settings = options.settings();
  if (options.guard == nullptr && options.has_access_control()) {
    std::erase_if(settings, [](const auto& setting) { return setting.first != "region-bytes"; });
  }
  return {.content_type = "application/json", .body = DumpJson(TikvConfig(node, settings)) + "\n"};
}

}  // namespace

void AddPdConfigRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  node::Node& node = stores->node();
  api.Get("config", [&node, options = api.options()](const HttpRequest&) {
    return HttpResponse{.body = DumpJson(PdConfig(node, options))};
  });
  api.Get("config/replicate", [&node](const HttpRequest&) {
    return HttpResponse{.body = DumpJson(ReplicationConfig(node.placement()))};
  });
  api.Get("/config", [&node, options = api.options()](const HttpRequest& request) {
    return GetTikvConfig(node, options, request);
  });
  api.GetBlocking(
      "config/schedule",
      [&node, options = api.options()](const HttpRequest&) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
        return HttpResponse{.body = PdScheduleConfig(state->etcd, node.cluster_clock().WallMillis(),
                                                     RegionBytesOf(options))};
      });
  api.ClientChange("POST", "config", kRuleRights,
                   WithStores(stores, std::bind_front(SetPdConfig, api.options().guard)));
  api.ClientChange("POST", "config/schedule", kRuleRights, WithStores(stores, SetScheduleConfig));
  api.OperatorChange("POST", "config/replicate", WithStores(stores, SetReplicationConfig));
  api.Reject("POST", "/config", "Rutile does not support TiKV's settings; use `rutile config set`");
}

}  // namespace rutile::rpc
