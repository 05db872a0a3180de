#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "placement/rules/policy_map.h"
#include "placement/rules/rule_set.h"

// Works out which rules are in force at each key. The time is O(n log n) for n rules, however they
// overlap. `replicas` is the replication factor.
namespace rutile::placement {

// Returns kInvalidArgument unless each key of `range` has a replica that may lead, at most one
// leader, and at most kMaxRuleReplicas replicas.
Status CheckRuleCoverage(const RuleSet& rules, std::uint64_t replicas, const KeyRange& range);

// Returns the rules that apply to `key` and are not hidden. They are parallel to its policy.
std::vector<const Rule*> RulesInForce(const RuleSet& rules, const std::string& key);

PolicyMap CompileRules(const RuleSet& rules, std::uint64_t replicas);

}  // namespace rutile::placement
