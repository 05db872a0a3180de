// The configuration routes of PD and of TiKV, which TiDB's SHOW CONFIG lists. They show a
// setting under its name in PD or TiKV where it has one; see docs/reference/from-tikv.md.

#include <fmt/core.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>

#include "api/pd_http/config_update.h"
#include "api/pd_http/pd_region_json.h"
#include "api/pd_http/pd_routes.h"
#include "base/json.h"
#include "base/units.h"
#include "config/setting.h"
#include "placement/change_setting.h"
#include "placement/gc_pause.h"
#include "placement/rules/rule_set.h"
#include "schedule/plan/schedule_limits.h"
#include "schedule/plan/temporary_limits.h"

namespace rutile::rpc {
namespace {

using ConfigJson = nlohmann::json;

// This is TiKV's default, which BR restores. Rutile has its own rule for when GC is worthwhile.
constexpr double kGcRatioThreshold = 1.1;

// Converts the value of a setting to the notation of TiKV and PD.
ConfigJson ToConfigItem(const config::Setting& setting, const std::string& value) {
  if (!setting.range) return value;
  // PD's zero means "at once". A tool that wrote it back would turn merging on.
  if (setting.name == "merge-after-seconds" && value == "0")
    return fmt::format("{}s", setting.range->max);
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
  const auto pd = placement::PdSettings::Of(*state->settings);
  return {{"max-replicas", placement.replicas()},
          {"location-labels", fmt::format("{}", fmt::join(rule.replicas.location_labels, ","))},
          {"isolation-level", rule.replicas.isolation_level},
          {"strictly-match-label", pd.has_strict_labels ? "true" : "false"},
          {"enable-placement-rules", pd.allows_rules ? "true" : "false"}};
}

// BR changes only the items that it finds here.
ConfigJson ScheduleConfig(node::Node& node, const PdApiOptions& options) {
  const auto limits =
      schedule::ScheduleLimits::Of(*node.placement().View(), node.cluster_clock().WallMillis());
  return {{"leader-schedule-limit", limits.transfers},
          {"region-schedule-limit", limits.moves},
          {"replica-schedule-limit", limits.repairs},
          {"merge-schedule-limit", limits.merges},
          {"max-merge-region-size", limits.merge_mib.value_or(PdMib(RegionBytesOf(options) / 5))}};
}

// A value with a TTL would hide the change.
Status CheckNoTemporaryValue(node::Node& node, const ConfigChange& change) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  const auto temporary =
      schedule::ReadTemporaryLimits(state->etcd, node.cluster_clock().WallMillis());
  for (const auto& [name, limit] : temporary.by_name) {
    if (change.limits.contains(name) ||
        (change.merge_limit && name == schedule::TemporaryLimits::kMergeLimit)) {
      return Status(Code::kFailedPrecondition,
                    fmt::format("need to clean up TTL first for schedule.{}; wait for BR or "
                                "Lightning, or post the item with ttlSecond=0",
                                name));
    }
  }
  return {};
}

Result<HttpResponse> SetPdConfig(Guard* guard, StoreCaller& stores, const HttpRequest& request) {
  if (request.Param("ttlSecond")) return SetTemporaryConfig(stores.node(), request);
  RUTILE_ASSIGN_OR_RETURN(const ConfigChange change, ParseConfigChange(request.body));
  // FLASHBACK CLUSTER sets the merge limit to zero and restores it, with the rights of a client.
  if (guard != nullptr && change != ConfigChange{.merge_limit = change.merge_limit}) {
    if (auto denial = AuthorizeHttp(*guard, request, kOperatorRights)) return *std::move(denial);
  }
  // As in PD, the routes of single sections do not check this.
  if (request.path().ends_with("/config"))
    RUTILE_RETURN_IF_ERROR(CheckNoTemporaryValue(stores.node(), change));
  RUTILE_RETURN_IF_ERROR(UpdateConfig(stores, change));
  return HttpMessage(200, "The config is updated.");
}

Result<HttpResponse> SetPdLogLevel(StoreCaller& stores, const HttpRequest& request) {
  const auto level = ParseJson<ConfigJson>(request.body);
  if (!level.is_string()) return HttpMessage(400, "the body must be the level as a JSON string");
  RUTILE_ASSIGN_OR_RETURN(const ConfigChange change,
                          ParseConfigChange(DumpJson(ConfigJson{{"log.level", level}})));
  RUTILE_RETURN_IF_ERROR(UpdateConfig(stores, change));
  return HttpMessage(200, "The log level is updated.");
}

ConfigJson PdConfig(node::Node& node, const PdApiOptions& options) {
  ConfigJson config = {{"cluster-version", node::kReportedVersion},
                       {"replication", ReplicationConfig(node.placement())},
                       {"schedule", ScheduleConfig(node, options)}};
  const SettingValues values = options.settings();
  const config::Registry registry;
  for (const config::Setting& setting : registry.settings()) {
    AddConfigItem(setting, setting.pd_name, values, config);
  }
  return config;
}

ConfigJson TikvConfig(node::Node& node, const SettingValues& settings) {
  const std::shared_ptr<const placement::State> state = node.placement().View();
  const bool has_log_backup = state->cluster_version >= placement::cluster_version::kBrLog;
  const int api_version = node.identity().api == codec::ApiVersion::kV2 ? 2 : 1;
  ConfigJson config = {
      {"storage", {{"api-version", api_version}, {"enable-ttl", true}, {"engine", "raft-kv"}}},
      {"import", {{"num-threads", 1}}},
      {"gc", {{"ratio-threshold", placement::IsGcPaused(*state) ? -1.0 : kGcRatioThreshold}}},
      {"log-backup", {{"enable", has_log_backup}}}};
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
HttpResponse GetTikvConfig(node::Node& node, const PdApiOptions& options,
                           const HttpRequest& request) {
  if (options.guard != nullptr) {
    auto denial = AuthorizeHttp(*options.guard, request, "/rutile.Operator/GetSettings");
    if (denial) return *std::move(denial);
  }
  SettingValues settings = options.settings();
  if (options.guard == nullptr && options.has_access_control()) {
    // TiDB derives from the flush interval when it polls regions and resolves their locks.
    std::erase_if(settings, [](const auto& setting) {
      return setting.first != "region-bytes" && setting.first != "br-log-flush-seconds";
    });
  }
  return {.content_type = "application/json", .body = DumpJson(TikvConfig(node, settings)) + "\n"};
}

Result<HttpResponse> SetTikvConfig(placement::Placement& placement, const HttpRequest& request) {
  const auto items = ParseJson<ConfigJson>(request.body);
  if (!items.is_object() || items.size() != 1 || !items.contains("gc.ratio-threshold")) {
    return HttpMessage(400, "Rutile does not support TiKV's settings; use `rutile config set`");
  }
  const ConfigJson& value = items.front();  // TiDB sends the number as a string.
  const auto ratio = value.is_string() ? ParseJson<ConfigJson>(value.get<std::string>()) : value;
  if (!ratio.is_number() || (ratio >= 0 && ratio != kGcRatioThreshold)) {
    return HttpMessage(400, "gc.ratio-threshold must be negative to pause GC, or 1.1 to resume it");
  }
  const auto change = [pauses = ratio < 0](const placement::Settings&) {
    return pauses ? std::optional<std::string>("true") : std::nullopt;
  };
  RUTILE_RETURN_IF_ERROR(AwaitClusterVersion(placement, placement::cluster_version::kBrLog));
  RUTILE_RETURN_IF_ERROR(AwaitStatus([&](auto done) {
    placement::ChangeSetting(placement, placement::kGcPauseSetting, change, std::move(done));
  }));
  RUTILE_RETURN_IF_ERROR(AwaitCurrentState(placement).status());
  return HttpMessage(200, "The config is updated.");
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
  api.GetBlocking("config/schedule",
                  [&node, options = api.options()](const HttpRequest&) -> Result<HttpResponse> {
                    RUTILE_RETURN_IF_ERROR(AwaitCurrentState(node.placement()).status());
                    return HttpResponse{.body = DumpJson(PdConfig(node, options)["schedule"])};
                  });
  const HttpHandler set = WithStores(stores, std::bind_front(SetPdConfig, api.options().guard));
  api.ClientChange("POST", "config", kRuleRights, set);
  api.ClientChange("POST", "config/schedule", kRuleRights, set);
  api.OperatorChange("POST", "config/replicate", set);
  api.OperatorChange("POST", "admin/log", WithStores(stores, SetPdLogLevel));
  api.ClientChange("POST", "/config", kOperatorRights,
                   std::bind_front(SetTikvConfig, std::ref(node.placement())));
}

}  // namespace rutile::rpc
