#include "api/pd_http/rule_update.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/pd_http/store_caller.h"
#include "base/diagnostics/event.h"
#include "base/hex.h"
#include "codec/memcomparable.h"
#include "node/health/health_monitor.h"
#include "placement/pd_settings.h"
#include "placement/rules/rule_change.h"

namespace rutile::rpc {
namespace {

using placement::RulePatch;
using schedule::SchedulingRules;

std::vector<placement::RuleGroup> EarlyGroupsOf(const SchedulingRules& rules) {
  std::vector<placement::RuleGroup> groups;
  groups.reserve(rules.groups.size());
  for (const auto& [id, group] : rules.groups) groups.push_back({id, group.index, group.overrides});
  return groups;
}

// Names one thing in the trimmed `patch` that affects regions, or returns an empty string if the
// patch only configures groups that have no rules.
std::string FindEffectOnRegions(const placement::RuleSet& rules, const RulePatch& patch) {
  if (!patch.rules.empty()) return patch.rules.front().group;
  if (!patch.cleared_groups.empty()) return patch.cleared_groups.front();
  if (!patch.deleted_rules.empty()) return patch.deleted_rules.front().first;
  if (!patch.label_rules.empty()) return patch.label_rules.front().id;
  if (!patch.deleted_label_rules.empty()) return patch.deleted_label_rules.front();
  for (const placement::RuleGroup& group : patch.groups) {
    if (!rules.RulesOfGroup(group.id).empty()) return group.id;
  }
  return {};
}

// A boundary must not separate the versions of a key, and with keyspaces it must be encoded.
Status CheckRuleBoundaries(StoreCaller& stores, const RulePatch& patch) {
  const bool allows_raw = stores.node().identity().api == codec::ApiVersion::kV1;
  const auto check = [&](const KeyRange& range) -> Status {
    for (const std::string* key : {&range.lower, &range.upper}) {
      std::string_view rest = *key;
      const bool has_encoded_prefix = codec::DecodeMemcomparable(&rest).has_value();
      if (rest.empty() || (allows_raw && !has_encoded_prefix)) continue;
      return Status(
          Code::kInvalidArgument,
          fmt::format("the key {:.200} should be encoded as one memcomparable string, because "
                      "transactions and keyspaces need such region boundaries; with `rutile rule`, "
                      "use --txn or --keyspace",
                      ToHex(*key)));
    }
    return Status();
  };
  for (const placement::Rule& rule : patch.rules) RUTILE_RETURN_IF_ERROR(check(rule.range));
  for (const placement::LabelRule& rule : patch.label_rules) {
    for (const KeyRange& range : rule.ranges) RUTILE_RETURN_IF_ERROR(check(range));
  }
  return {};
}

// As in PD, too few matching stores are accepted, but none at all suggests a misspelled label.
Status CheckRulesMatchStores(const placement::Placement& placement, const RulePatch& patch) {
  const std::vector<placement::StoreStatus> stores = placement.Stores();
  for (const placement::Rule& rule : patch.rules) {
    const placement::ReplicaRule wanted = WithLowercaseKeys(rule.replicas);
    const auto matches = [&wanted](const auto& store) { return wanted.Matches(store.labels); };
    if (stores.empty() || std::ranges::any_of(stores, matches)) continue;
    return Status(
        Code::kInvalidArgument,
        fmt::format("rule '{}' from rule group '{}' can not match any store; `rutile node "
                    "label` shows and sets the labels",
                    rule.id, rule.group));
  }
  return {};
}

// Returns the command for both changes. Its patch is empty if only its `put` is needed.
Result<placement::ChangeRules> PlanRuleUpdate(const CurrentRules& current, RulePatch patch,
                                              SchedulingRules scheduling, bool affects_regions) {
  placement::ChangeRules change;
  if (!affects_regions && current.state->rules == nullptr) {
    // TiDB configures a group when it starts, which must also work during an upgrade.
    for (const placement::RuleGroup& group : patch.groups) {
      scheduling.groups[group.id] = {.index = group.index, .overrides = group.overrides};
      if (group.index == 0 && !group.overrides) scheduling.groups.erase(group.id);
    }
  } else if (patch != RulePatch()) {
    const std::vector<placement::RuleGroup> early = EarlyGroupsOf(scheduling);
    patch.groups.insert(patch.groups.begin(), early.begin(), early.end());
    scheduling.groups.clear();
    RUTILE_ASSIGN_OR_RETURN(change,
                            PrepareRuleChange(*current.state, current.replicas, std::move(patch)));
  }
  if (scheduling == current.scheduling) return change;
  change.put = {.key = SchedulingRules::kKey, .value = EncodeSchedulingRules(scheduling)};
  if (const auto old = current.state->etcd.Find(SchedulingRules::kKey))
    change.put->expected = old->value;
  if (change.put->value->size() <= SchedulingRules::kMaxEncodedBytes) return change;
  return Status(
      Code::kInvalidArgument,
      fmt::format("the scheduling rules would exceed {} bytes; delete some label rules first",
                  SchedulingRules::kMaxEncodedBytes));
}

// Returns false if another change has come first.
Result<bool> CommitRuleUpdate(placement::Placement& placement, const CurrentRules& current,
                              const placement::ChangeRules& change) {
  RUTILE_ASSIGN_OR_RETURN(const std::string result, change.patch.empty()
                                                        ? AwaitCommand(placement, *change.put)
                                                        : AwaitCommand(placement, change));
  if (result != "1") return false;
  if (change.replicas != 0 && change.replicas != current.replicas) {
    const placement::PutValue chosen{.key = node::HealthMonitor::kReplicasChosenKey, .value = "1"};
    RUTILE_RETURN_IF_ERROR(AwaitCommand(placement, chosen).status());
  }
  // GET config reads this node's copy. The change is made even if the wait fails.
  static_cast<void>(AwaitCurrentState(placement));
  return true;
}

}  // namespace

bool IsReplicationConfig(const placement::Rule& rule) {
  placement::Rule plain = placement::DefaultRule();
  plain.replicas.count = rule.replicas.count;
  plain.replicas.location_labels = rule.replicas.location_labels;
  plain.replicas.isolation_level = rule.replicas.isolation_level;
  return rule == plain;
}

Result<CurrentRules> ReadCurrentRules(node::Node& node) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  // An update drops the label rules that have expired by this time.
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now_ms, AwaitClusterMillis(node.placement()));
  CurrentRules current{.state = state,
                       .now_ms = now_ms,
                       .replicas = node.placement().replicas(),
                       .scheduling = schedule::ReadSchedulingRules(state->etcd, now_ms),
                       .rules = placement::RuleSet::Of(*state)};
  current.rules.Apply({.groups = EarlyGroupsOf(current.scheduling)}, nullptr);
  return current;
}

Result<HttpResponse> UpdateRules(StoreCaller& stores, Guard* guard, const HttpRequest& request,
                                 std::string_view success, const RuleEdit& edit, bool is_dry_run) {
  // Each lost race means that another request has succeeded.
  constexpr int kMaxAttempts = 64;
  node::Node& node = stores.node();
  placement::Placement& placement = node.placement();
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    RUTILE_ASSIGN_OR_RETURN(const CurrentRules current, ReadCurrentRules(node));
    SchedulingRules scheduling = current.scheduling;
    RUTILE_ASSIGN_OR_RETURN(RulePatch patch, edit(current, &scheduling));
    RUTILE_RETURN_IF_ERROR(CheckRulePatch(patch));
    TrimRulePatch(current.rules, &patch);
    if (!placement::PdSettings::Of(*current.state->settings).allows_rules &&
        !std::ranges::all_of(patch.rules, IsReplicationConfig)) {
      return Status(
          Code::kFailedPrecondition,
          "placement rules feature is disabled; run `pd-ctl config placement-rules enable`");
    }
    const std::string effect = FindEffectOnRegions(current.rules, patch);
    if (!effect.empty()) {
      if (guard != nullptr) {
        if (auto denial = AuthorizeHttp(*guard, request, kOperatorRights))
          return *std::move(denial);
      }
      RUTILE_RETURN_IF_ERROR(
          AwaitClusterVersion(placement, placement::cluster_version::kPlacementRules));
      RUTILE_RETURN_IF_ERROR(CheckRuleBoundaries(stores, patch));
      RUTILE_RETURN_IF_ERROR(CheckRulesMatchStores(placement, patch));
    }
    RUTILE_ASSIGN_OR_RETURN(
        const placement::ChangeRules change,
        PlanRuleUpdate(current, std::move(patch), std::move(scheduling), !effect.empty()));
    if (change.patch.empty() && !change.put) return HttpMessage(200, "There is nothing to change.");
    if (is_dry_run) return HttpMessage(200, "The change is valid, and was not made.");
    RUTILE_ASSIGN_OR_RETURN(const bool is_done, CommitRuleUpdate(placement, current, change));
    if (!is_done) continue;
    if (!effect.empty()) {
      RUTILE_EVENT(node.regions().logger(), kInfo, kSetting, "placement rules changed", "requested",
                   {"name", effect});
    }
    return HttpMessage(200, success);
  }
  return Status(Code::kUnavailable, "other requests keep changing the rules; try again");
}

}  // namespace rutile::rpc
