#pragma once

#include <cstdint>

#include "base/status.h"
#include "placement/command.h"
#include "placement/rules/rule.h"
#include "placement/state.h"

namespace rutile::placement {

// Removes repetitions, and the parts that delete what does not exist. TiDB sends those for every
// table that it drops, even to a cluster whose version has no rules.
void TrimRulePatch(const RuleSet& rules, RulePatch* patch);

// Checks `patch` against the rules of `state`, and returns the command that applies it unless the
// rules change in between. The command's patch is empty if there is nothing to change. `replicas`
// is the replication factor.
//
// A default rule that asks for voters of all keys sets the replication factor, and then follows it.
//
// The error is kInvalidArgument. Whether any store matches a rule is not checked.
Result<ChangeRules> PrepareRuleChange(const State& state, std::uint64_t replicas, RulePatch patch);

// Checks whether the rules of `state` allow this replication factor.
Status CheckReplicationFactor(const State& state, std::uint64_t replicas);

}  // namespace rutile::placement
