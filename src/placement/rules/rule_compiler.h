#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "placement/rules/policy_map.h"
#include "placement/rules/rule_set.h"

// Works out which rules are in force at each key. The time is O(n log n) for n rules, however they
// overlap. `replicas` is the replication factor.
namespace rutile::placement {

// Divides `range` at the boundaries of the rules, and calls `visit` for each part, in key order,
// with the rules that apply there and are not hidden. They are parallel to the part's policy.
using RuleVisitor = std::function<void(const KeyRange&, const std::vector<const Rule*>&)>;
void VisitRulesInForce(const RuleSet& rules, const KeyRange& range, const RuleVisitor& visit);

// Returns kInvalidArgument unless each key of `range` has a replica that may lead, at most one
// leader, and at most kMaxRuleReplicas replicas.
Status CheckRuleCoverage(const RuleSet& rules, std::uint64_t replicas, const KeyRange& range);

PolicyMap CompileRules(const RuleSet& rules, std::uint64_t replicas);

}  // namespace rutile::placement
