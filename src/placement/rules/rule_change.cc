#include "placement/rules/rule_change.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "placement/rules/rule_compiler.h"
#include "placement/rules/rule_set.h"

namespace rutile::placement {
namespace {

// Returns a range that contains all keys whose placement the trimmed `patch` can change.
std::optional<KeyRange> KeysAffectedBy(const RuleSet& rules, const RulePatch& patch) {
  std::optional<KeyRange> keys;
  const auto add = [&keys](const Rule* rule) {
    if (rule == nullptr) return;
    if (!keys) keys = rule->range;
    if (rule->range.lower < keys->lower) keys->lower = rule->range.lower;
    if (!keys->Contains(rule->range)) keys->upper = rule->range.upper;
  };
  for (const auto& id : patch.cleared_groups) std::ranges::for_each(rules.RulesOfGroup(id), add);
  for (const auto& group : patch.groups) std::ranges::for_each(rules.RulesOfGroup(group.id), add);
  for (const auto& [group, id] : patch.deleted_rules) add(rules.FindRule(group, id));
  for (const Rule& rule : patch.rules) {
    add(&rule);
    add(rules.FindRule(rule.group, rule.id));
  }
  return keys;
}

}  // namespace

void TrimRulePatch(const RuleSet& rules, RulePatch* patch) {
  std::set<std::string> seen;
  std::erase_if(patch->cleared_groups, [&](const std::string& id) {
    return !seen.insert(id).second || rules.RulesOfGroup(id).empty();
  });
  std::erase_if(patch->deleted_rules, [&](const auto& name) {
    return rules.FindRule(name.first, name.second) == nullptr;
  });
  seen.clear();
  std::ranges::reverse(patch->groups);  // The last configuration of a group counts.
  std::erase_if(patch->groups, [&](const RuleGroup& group) {
    return !seen.insert(group.id).second || rules.Group(group.id) == group;
  });
  std::erase_if(patch->deleted_label_rules,
                [&](const std::string& id) { return rules.FindLabelRule(id) == nullptr; });
}

Result<ChangeRules> PrepareRuleChange(const State& state, std::uint64_t replicas, RulePatch patch) {
  RUTILE_RETURN_IF_ERROR(CheckRulePatch(patch));
  const RuleSet& before = RuleSet::Of(state);
  ChangeRules change{.revision = before.revision()};
  TrimRulePatch(before, &patch);
  if (patch == RulePatch()) return change;
  for (Rule& rule : patch.rules) {
    if (rule.is_default() && rule.range == KeyRange() && rule.replicas.count <= kMaxReplicas &&
        rule.replicas.role == ReplicaRule::Role::kVoter) {
      change.replicas = std::exchange(rule.replicas.count, 0);
    }
  }
  RuleSet after = before;
  after.Apply(patch, nullptr);
  if (after.bytes() > kMaxRuleSetBytes) {
    return Status(Code::kInvalidArgument,
                  fmt::format("the rules would exceed their limit of {} bytes; delete some first",
                              kMaxRuleSetBytes));
  }
  if (const std::optional<KeyRange> keys = KeysAffectedBy(before, patch)) {
    RUTILE_RETURN_IF_ERROR(
        CheckRuleCoverage(after, change.replicas != 0 ? change.replicas : replicas, *keys));
  }
  change.patch = EncodeRulePatch(patch);
  return change;
}

Status CheckReplicationFactor(const State& state, std::uint64_t replicas) {
  // Placement must be able to record the factor that the cluster has started with.
  if (state.rules == nullptr || state.replicas == 0) return {};
  const Rule* rule = state.rules->FindDefaultRule();
  if (rule != nullptr && rule->replicas.count == 0) {
    return CheckRuleCoverage(*state.rules, replicas, rule->range);
  }
  return Status(Code::kInvalidArgument,
                "the placement rule pd/default was changed or deleted, so no region follows the "
                "number of replicas; change the rules instead (`rutile rule list`)");
}

}  // namespace rutile::placement
