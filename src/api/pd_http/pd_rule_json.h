#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "placement/rules/rule_set.h"
#include "schedule/balance/rule_status.h"
#include "schedule/plan/scheduling_rules.h"

// Converts rules from and to PD's JSON. The parsers have the contract of those in pd_requests.h.
namespace rutile::rpc {

Result<placement::RulePatch> ParseRule(std::string_view body);
Result<placement::RulePatch> ParseRules(std::string_view body);
Result<placement::RulePatch> ParseRuleGroup(std::string_view body);
// A deletion by prefix applies to the rules in `current`.
Result<placement::RulePatch> ParseRuleBatch(std::string_view body,
                                            const placement::RuleSet& current);
// A bundle replaces the configuration and all rules of its group.
Result<placement::RulePatch> ParseRuleBundle(std::string_view body, const std::string& group);
Result<placement::RulePatch> ParseRuleBundles(std::string_view body);

// Renders an array without building a tree of it. `render` returns the JSON text of one item.
std::string PdArray(const auto& items, const auto& render) {
  std::string text = "[";
  for (const auto& item : items) text.append(text.size() == 1 ? "" : ",").append(render(item));
  return text + "]";
}

// In these, `replicas` is the replication factor.
std::string PdRule(const placement::Rule& rule, std::uint64_t replicas);
std::string PdRules(const std::vector<const placement::Rule*>& rules, std::uint64_t replicas);
// `state` becomes a further member, unless it is empty.
std::string PdRuleBundle(const placement::RuleSet& rules, const placement::RuleGroup& group,
                         std::uint64_t replicas, std::string_view state = {});
// REQUIRES: `rules` is parallel to `fit.rules`.
std::string PdRegionFit(const schedule::RegionFit& fit, const store::Region& region,
                        const std::vector<const placement::Rule*>& rules, std::uint64_t replicas);
std::string PdRuleGroup(const placement::RuleGroup& group);
std::string_view PdReplicationState(schedule::ReplicationState state);

// A label rule of any kind. Only a pause has a TTL, which is the time that it has left.
struct ShownLabelRule {
  placement::LabelRule rule = {};
  std::optional<std::uint64_t> ttl_ms = {};
};
std::vector<ShownLabelRule> ShowAsLabelRules(const schedule::SchedulingRules& rules,
                                             std::uint64_t now_ms);
std::string PdLabelRule(const ShownLabelRule& shown);

}  // namespace rutile::rpc
