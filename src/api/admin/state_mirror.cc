#include <algorithm>
#include <map>
#include <optional>
#include <string>

#include "access/policy.h"
#include "api/admin/cluster_state.h"
#include "base/printable.h"
#include "codec/cluster_settings.h"
#include "node/health/health_monitor.h"
#include "placement/pd_settings.h"
#include "placement/rules/rule_change.h"
#include "placement/rules/rule_set.h"

namespace rutile::rpc {
namespace {

using StateEntries = google::protobuf::RepeatedPtrField<ClusterState::Entry>;
using EntryChanges = std::map<std::string, std::optional<std::string>>;

EntryChanges ChangesBetween(const StateEntries& current, const StateEntries& wanted) {
  EntryChanges changes;
  for (const ClusterState::Entry& entry : current) changes[entry.key()] = std::nullopt;
  for (const ClusterState::Entry& entry : wanted) changes[entry.key()] = entry.value();
  for (const ClusterState::Entry& entry : current) {
    if (changes[entry.key()] == entry.value()) changes.erase(entry.key());
  }
  return changes;
}

Status MirrorSettings(const placement::State& state, const EntryChanges& changes,
                      StateImport* plan) {
  for (auto [name, value] : changes) {
    if (name.starts_with(codec::kNodeSettingPrefix)) continue;
    if (name == access::kPolicySetting && !access::Policy::Decode(value.value_or("")).ok()) {
      return {Code::kInvalidArgument, "the users and roles cannot be parsed"};
    }
    if (name == placement::PdSettings::kSettingName) {
      // The weights and limits of stores belong to this cluster's own.
      auto pd = placement::PdSettings::Of({.values = {{name, value.value_or("")}}});
      pd.stores = placement::PdSettings::Of(*state.settings).stores;
      value = pd.Encode();
    }
    plan->report.add_added(name == access::kPolicySetting ? "the users and roles"
                                                          : Printable(name));
    plan->settings.emplace_back(name, std::move(value));
  }
  return {};
}

// Returns a patch that removes all rules of `state`, and then applies `wanted`.
Result<placement::RulePatch> ReplaceAllRules(const placement::State& state,
                                             const std::string& wanted) {
  Result<placement::RulePatch> decoded = placement::DecodeRulePatch(wanted);
  if (!decoded.ok()) return Status(Code::kInvalidArgument, decoded.status().message());
  placement::RulePatch& patch = decoded.value();
  const placement::RuleSet& rules = placement::RuleSet::Of(state);
  for (const placement::Rule* rule : rules.RulesOverlapping({})) {
    patch.deleted_rules.emplace_back(rule->group, rule->id);
  }
  for (const placement::RuleGroup& group : rules.Groups()) {
    if (std::ranges::count(patch.groups, group.id, &placement::RuleGroup::id) == 0) {
      patch.groups.push_back({.id = group.id});
    }
  }
  for (const placement::LabelRule* rule : rules.LabelRules()) {
    patch.deleted_label_rules.push_back(rule->id);
  }
  return decoded;
}

}  // namespace

Result<StateImport> PlanStateMirror(const placement::State& state, std::uint64_t replicas,
                                    const ClusterState& wanted) {
  const ClusterState current = ExportState(state);
  StateImport plan;
  RUTILE_RETURN_IF_ERROR(
      MirrorSettings(state, ChangesBetween(current.settings(), wanted.settings()), &plan));
  for (const auto& [key, value] : ChangesBetween(current.values(), wanted.values())) {
    if (!IsBackedUpValue(key)) continue;
    plan.report.add_added(Printable(key));
    plan.commands.emplace_back(placement::PutValue{.key = key, .value = value});
  }
  if (!wanted.rules().empty() && wanted.rules() != current.rules()) {
    RUTILE_ASSIGN_OR_RETURN(placement::RulePatch patch, ReplaceAllRules(state, wanted.rules()));
    RUTILE_ASSIGN_OR_RETURN(placement::ChangeRules change,
                            PrepareRuleChange(state, replicas, std::move(patch)));
    plan.report.add_added("the placement rules");
    if (!change.patch.empty()) plan.commands.emplace_back(std::move(change));
  }
  if (wanted.replicas() > placement::kMaxReplicas) {
    return Status(Code::kInvalidArgument, "the replica count is too high");
  }
  if (wanted.replicas() != 0 && wanted.replicas() != current.replicas()) {
    plan.report.add_added("the replica count");
    plan.commands.emplace_back(placement::SetReplicas{wanted.replicas()});
    plan.commands.emplace_back(
        placement::PutValue{.key = node::HealthMonitor::kReplicasChosenKey, .value = "1"});
  }
  return plan;
}

}  // namespace rutile::rpc
