#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "api/admin/cluster_state.h"
#include "codec/crc64.h"
#include "node/health/health_monitor.h"
#include "placement/gc_pause.h"
#include "placement/pd_settings.h"
#include "placement/rules/rule_set.h"
#include "placement/tso/timestamp_lead.h"

namespace rutile::rpc {
namespace {

// The etcd keys that backups keep, by prefix and in order. Rutile's other keys describe one
// cluster's nodes, timestamps or running jobs, and clients write theirs again when they start.
constexpr auto kBackedUpPrefixes =
    std::to_array<std::string_view>({"/rutile/affinity_groups", "/rutile/min_retention",
                                     "/rutile/scheduling_rules", "resource_group/"});

// A setting that is not listed here is backed up.
constexpr auto kTransientSettings = std::to_array<std::string_view>(
    {placement::kGcPauseSetting, placement::TimestampLead::kSettingName,
     placement::TimestampLead::kDowntimeSettingName, "first-admin"});

template <class Visit>
void VisitBackedUpValues(const placement::EtcdStore& etcd, const Visit& visit) {
  for (const std::string_view prefix : kBackedUpPrefixes) {
    etcd.Visit(placement::EtcdKeyRange::WithPrefix(prefix), placement::EtcdStore::kNewest,
               [&](const placement::EtcdKeyValuePtr& pair) {
                 visit(*pair);
                 return true;
               });
  }
}

std::string ExportRules(const placement::RuleSet& rules) {
  placement::RulePatch patch{.groups = rules.Groups()};
  if (rules.FindDefaultRule() == nullptr)
    patch.deleted_rules = {{placement::kDefaultRuleGroup, placement::kDefaultRuleId}};
  for (const placement::Rule* rule : rules.RulesOverlapping({})) patch.rules.push_back(*rule);
  for (const placement::LabelRule* rule : rules.LabelRules()) patch.label_rules.push_back(*rule);
  return EncodeRulePatch(patch);
}

std::uint64_t ChosenReplicasOf(const placement::State& state) {
  return state.etcd.Find(node::HealthMonitor::kReplicasChosenKey) == nullptr ? 0 : state.replicas;
}

}  // namespace

bool IsBackedUpValue(std::string_view key) {
  return std::ranges::any_of(kBackedUpPrefixes,
                             [key](std::string_view prefix) { return key.starts_with(prefix); });
}

std::string StateVersionOf(const placement::State& state) {
  std::uint64_t values = 0;
  VisitBackedUpValues(state.etcd, [&](const auto& pair) {
    values = codec::Crc64(pair.value, codec::Crc64(pair.key, values));
  });
  return fmt::format("{} {} {} {}", state.settings->revision,
                     placement::RuleSet::Of(state).revision(), ChosenReplicasOf(state), values);
}

ClusterState ExportState(const placement::State& state) {
  // This stops compiling when State gets a field, which must then be backed up or named here as
  // transient. A manifest has its own list of the keyspaces.
  [[maybe_unused]] const auto& [transient_stores, transient_next_id, transient_timestamp_bound,
                                transient_safe_point, transient_service_safe_points, etcd,
                                keyspaces, transient_version, transient_moves,
                                transient_store_states, transient_store_labels, replicas, settings,
                                rules] = state;
  ClusterState out;
  for (const auto& [name, value] : settings->values) {
    if (std::ranges::count(kTransientSettings, name) > 0) continue;
    ClusterState::Entry& entry = *out.add_settings();
    entry.set_key(name);
    entry.set_value(value);
    if (name != placement::PdSettings::kSettingName) continue;
    placement::PdSettings pd = placement::PdSettings::Of(*settings);
    pd.stores.clear();
    entry.set_value(pd.Encode());
  }
  VisitBackedUpValues(etcd, [&](const auto& pair) {
    ClusterState::Entry& entry = *out.add_values();
    entry.set_key(pair.key);
    entry.set_value(pair.value);
  });
  if (rules != nullptr) out.set_rules(ExportRules(*rules));
  out.set_replicas(ChosenReplicasOf(state));
  return out;
}

}  // namespace rutile::rpc
