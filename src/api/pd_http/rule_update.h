#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "api/pd_http/pd_api.h"
#include "api/pd_http/store_caller.h"
#include "node/node.h"
#include "placement/rules/rule_set.h"
#include "schedule/plan/scheduling_rules.h"

// Reads and changes placement::RuleSet and schedule::SchedulingRules as one. The latter has what
// clients need at every cluster version. The calls block.
namespace rutile::rpc {

struct CurrentRules {
  std::shared_ptr<const placement::State> state;
  std::uint64_t now_ms = 0;
  std::uint64_t replicas = 0;  // The replication factor.
  schedule::SchedulingRules scheduling = {};
  placement::RuleSet rules = {};  // It includes the groups of `scheduling`.
};
// Reads the rules linearizably, even on a follower.
Result<CurrentRules> ReadCurrentRules(node::Node& node);

// Returns whether `rule` says no more than max-replicas, location-labels and isolation-level can.
bool IsReplicationConfig(const placement::Rule& rule);

// Returns the patch that a request makes of the current rules. It may also edit the second
// argument, which is a copy of `scheduling`. It is called again if another change comes first.
using RuleEdit =
    std::function<Result<placement::RulePatch>(const CurrentRules&, schedule::SchedulingRules*)>;

// Applies `edit` atomically, and responds with `success`. Unless `guard` is null, an edit that can
// move or split regions needs the rights of `rutile node`. A dry run only validates it.
Result<HttpResponse> UpdateRules(StoreCaller& stores, Guard* guard, const HttpRequest& request,
                                 std::string_view success, const RuleEdit& edit,
                                 bool is_dry_run = false);

}  // namespace rutile::rpc
