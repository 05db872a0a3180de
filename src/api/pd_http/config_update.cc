#include "api/pd_http/config_update.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "api/admin/node_changes.h"
#include "api/pd_http/rule_update.h"
#include "base/diagnostics/event.h"
#include "base/printable.h"
#include "placement/change_setting.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::rpc {
namespace {

using placement::PdSettings;

void ReportPdSetting(node::Node& node, std::string_view name, std::string_view value) {
  RUTILE_EVENT(node.regions().logger(), kInfo, kSetting, "setting changed", "requested",
               {"name", std::string(name)}, {"to", Printable(value)});
}

Result<placement::RulePatch> EditDefaultRule(const ConfigChange& change,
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

Status UpdateRuleItems(StoreCaller& stores, const ConfigChange& change) {
  const auto update = [&stores](const RuleEdit& edit) {
    return UpdateRules(stores, /*guard=*/nullptr, HttpRequest(), "", edit).status();
  };
  placement::Placement& placement = stores.node().placement();
  if (change.location_labels || change.isolation_level) {
    RUTILE_RETURN_IF_ERROR(update(std::bind_front(EditDefaultRule, change)));
  } else if (change.replicas) {
    RUTILE_RETURN_IF_ERROR(
        AwaitStatus([&](auto done) { SetReplicas(placement, *change.replicas, std::move(done)); }));
    // GET config reads this node's copy. The change is made even if the wait fails.
    static_cast<void>(AwaitCurrentState(placement));
  }
  if (!change.merge_limit) return {};
  RUTILE_RETURN_IF_ERROR(update([&change](const CurrentRules&, schedule::SchedulingRules* rules) {
    rules->merge_limit = change.merge_limit;
    return placement::RulePatch();
  }));
  ReportPdSetting(stores.node(), "merge-schedule-limit", std::to_string(*change.merge_limit));
  return {};
}

// Returns the encoded settings of the nodes that answer. Each adopts the cluster's settings first.
std::map<StoreId, std::string> SyncNodeSettings(StoreCaller& stores) {
  std::map<StoreId, std::string> requests;
  for (const StoreId store : stores.StoresWithStatistics()) requests.try_emplace(store);
  return stores.CallOthers("/rutile.Operator/GetSettings", requests, Seconds(3), [] {});
}

// A node's flag or file wins over the cluster's setting, so the change would have no effect there.
Status CheckNotOverridden(StoreCaller& stores, const SettingValues& settings) {
  if (settings.empty()) return {};
  for (const auto& [store, bytes] : SyncNodeSettings(stores)) {
    GetSettingsResponse response;
    if (!response.ParseFromString(bytes)) continue;
    for (const NodeSetting& own : response.settings()) {
      const auto wanted = settings.find(own.name());
      if (wanted == settings.end() || wanted->second == own.value()) continue;
      if (own.origin() != "flag" && own.origin() != "file") continue;
      return Status(Code::kFailedPrecondition,
                    fmt::format("store {} takes {} from its own {}; remove it there, or use "
                                "`rutile config set` for the other nodes",
                                store.value(), own.name(), own.origin()));
    }
  }
  return {};
}

Status UpdateNodeSettings(StoreCaller& stores, const SettingValues& settings) {
  for (const auto& [name, value] : settings) {
    SetSettingRequest request;
    request.set_name(name);
    request.set_value(value);
    const auto done = stores.CallOne<OperatorDone>(stores.placement().self(),
                                                   "/rutile.Operator/SetSetting", request);
    RUTILE_RETURN_IF_ERROR(done.status());
  }
  if (!settings.empty()) SyncNodeSettings(stores);
  return {};
}

Status CheckOnlyDefaultRule(node::Node& node) {
  RUTILE_ASSIGN_OR_RETURN(const CurrentRules current, ReadCurrentRules(node));
  for (const placement::Rule* rule : current.rules.RulesOverlapping({})) {
    if (IsReplicationConfig(*rule)) continue;
    return Status(Code::kFailedPrecondition,
                  fmt::format("cannot disable placement rules while the rule {}/{} needs them; see "
                              "`rutile rule list`",
                              rule->group, rule->id));
  }
  return {};
}

}  // namespace

Status UpdatePdSettings(node::Node& node, std::string_view name, std::string_view value,
                        const std::function<void(PdSettings&)>& edit) {
  placement::Placement& placement = node.placement();
  const auto change = [edit](const placement::Settings& current) {
    PdSettings pd = PdSettings::Of(current);
    edit(pd);
    return std::optional(pd.Encode());
  };
  // A request that changes nothing succeeds at every cluster version.
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(placement));
  if (change(*state->settings) == PdSettings::Of(*state->settings).Encode()) return {};
  RUTILE_RETURN_IF_ERROR(AwaitClusterVersion(placement, placement::cluster_version::kPdSettings));
  RUTILE_RETURN_IF_ERROR(AwaitStatus([&](auto done) {
    ChangeSetting(placement, PdSettings::kSettingName, change, std::move(done));
  }));
  ReportPdSetting(node, name, value);
  // The caller may read this node's copy next. The change is made even if the wait fails.
  static_cast<void>(AwaitCurrentState(placement));
  return {};
}

Status UpdateConfig(StoreCaller& stores, const ConfigChange& change) {
  node::Node& node = stores.node();
  RUTILE_RETURN_IF_ERROR(CheckNotOverridden(stores, change.settings));
  if (change.allows_rules == false) RUTILE_RETURN_IF_ERROR(CheckOnlyDefaultRule(node));
  RUTILE_RETURN_IF_ERROR(UpdateRuleItems(stores, change));
  for (const auto& limit : change.limits) {
    const auto edit = [limit](PdSettings& pd) { pd.schedule[limit.first] = limit.second; };
    RUTILE_RETURN_IF_ERROR(UpdatePdSettings(node, limit.first, std::to_string(limit.second), edit));
  }
  const auto set = [&node](const char* name, bool PdSettings::*field, std::optional<bool> value) {
    if (!value) return Status();
    return UpdatePdSettings(node, name, *value ? "true" : "false",
                            [=](PdSettings& pd) { pd.*field = *value; });
  };
  RUTILE_RETURN_IF_ERROR(
      set("strictly-match-label", &PdSettings::has_strict_labels, change.has_strict_labels));
  RUTILE_RETURN_IF_ERROR(
      set("enable-placement-rules", &PdSettings::allows_rules, change.allows_rules));
  return UpdateNodeSettings(stores, change.settings);
}

}  // namespace rutile::rpc
