// PD's routes for placement rules and their groups.
#include <re2/re2.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/pd_http/pd_routes.h"
#include "api/pd_http/pd_rule_json.h"
#include "api/pd_http/rule_update.h"
#include "base/hex.h"
#include "placement/rules/rule_compiler.h"

namespace rutile::rpc {
namespace {

using placement::Rule;
using placement::RulePatch;
using placement::RuleSet;

// A request that reads rules. Each method returns the body of one route.
struct RuleQuery {
  StoreCaller& stores;
  const HttpRequest& request;
  const RuleSet& rules;
  std::uint64_t replicas = 0;

  Result<std::string> All() const { return PdRules(rules.RulesOverlapping({}), replicas); }
  Result<std::string> OfGroup() const {
    return PdRules(rules.RulesOfGroup(request.captures[0]), replicas);
  }

  Result<std::string> OfKey() const {
    const std::optional<std::string> key = FromHex(request.captures[0]);
    if (!key) return Status(Code::kInvalidArgument, "key should be in hex format");
    return PdRules(rules.RulesOverlapping({*key, *key + '\0'}), replicas);
  }

  Result<std::string> OfRegion() const {
    RUTILE_ASSIGN_OR_RETURN(const placement::Route route, FindRouteInPath(stores, request));
    return PdRules(InForceAt(route.region.start_key), replicas);
  }

  Result<std::string> FitOfRegion() const {
    RUTILE_ASSIGN_OR_RETURN(const placement::Route route, FindRouteInPath(stores, request));
    const schedule::ClusterInfo cluster = schedule::BuildClusterInfo(
        stores.placement(), stores.node().max_down_time(), /*unreported_age=*/{}, {route});
    const std::vector<const Rule*> in_force = InForceAt(route.region.start_key);
    const auto fit = cluster.regions.empty() ? schedule::RegionFit() : FitRegion(cluster, 0);
    if (fit.rules.size() == in_force.size())
      return PdRegionFit(fit, route.region, in_force, replicas);
    return Status(Code::kUnavailable, "the region or its rules are changing; try again");
  }

  Result<std::string> One() const {
    const Rule* rule = rules.FindRule(request.captures[0], request.captures[1]);
    if (rule != nullptr) return PdRule(*rule, replicas);
    return Status(Code::kNotFound, "[PD:placement:ErrRuleNotFound]rule not found");
  }

  Result<std::string> Group() const {
    const placement::RuleGroup group = rules.Group(request.captures[0]);
    if (group.index != 0 || group.overrides || !rules.RulesOfGroup(group.id).empty())
      return PdRuleGroup(group);
    return Status(Code::kNotFound, "there is no rule group " + group.id);
  }

  Result<std::string> Groups() const { return PdArray(rules.Groups(), PdRuleGroup); }
  Result<std::string> Bundle() const {
    return PdRuleBundle(rules, rules.Group(request.captures[0]), replicas);
  }

  // The parameter "state" is Rutile's own, for `rutile rule list`.
  Result<std::string> Bundles() const {
    const GroupStates states = request.Param("state") ? FindStates() : GroupStates();
    return PdArray(rules.Groups(), [&](const placement::RuleGroup& group) {
      const auto state = states.find(group.id);
      return PdRuleBundle(rules, group, replicas,
                          state == states.end() ? "" : PdReplicationState(state->second));
    });
  }

 private:
  using GroupStates = std::map<std::string, schedule::ReplicationState>;

  std::vector<const Rule*> InForceAt(const std::string& key) const {
    std::vector<const Rule*> found;
    VisitRulesInForce(rules, {key, key + '\0'},
                      [&](const KeyRange&, const auto& all) { found = all; });
    return found;
  }

  // Returns the worst state of the keys at which each group is in force, if there are any.
  GroupStates FindStates() const {
    GroupStates states;
    VisitRulesInForce(rules, {}, [&](const KeyRange& keys, const auto& in_force) {
      const auto state =
          schedule::ReplicationStateOf(stores.placement(), stores.node().max_down_time(), keys);
      for (const Rule* rule : in_force) states[rule->group] = std::max(states[rule->group], state);
    });
    return states;
  }
};

// A request that changes rules. Each method returns the patch of one route.
struct RuleRequest {
  const HttpRequest& request;
  const RuleSet& rules;

  Result<RulePatch> SetRule() const { return ParseRule(request.body); }
  Result<RulePatch> SetRules() const { return ParseRules(request.body); }
  Result<RulePatch> Batch() const { return ParseRuleBatch(request.body, rules); }
  Result<RulePatch> SetGroup() const { return ParseRuleGroup(request.body); }
  Result<RulePatch> SetBundle() const { return ParseRuleBundle(request.body, request.captures[0]); }

  Result<RulePatch> SetBundles() const {
    RUTILE_ASSIGN_OR_RETURN(RulePatch patch, ParseRuleBundles(request.body));
    if (request.Param("partial")) return patch;
    const std::vector<placement::RuleGroup> given = std::exchange(patch.groups, {});
    for (const placement::RuleGroup& group : rules.Groups()) Drop(group.id, &patch);
    patch.groups.insert(patch.groups.end(), given.begin(), given.end());
    return patch;
  }

  Result<RulePatch> DeleteRule() const {
    return RulePatch{.deleted_rules = {{request.captures[0], request.captures[1]}}};
  }
  Result<RulePatch> DeleteGroup() const {
    return RulePatch{.groups = {{.id = request.captures[0]}}};
  }

  Result<RulePatch> DeleteBundle() const {
    RulePatch patch;
    if (!request.Param("regexp")) {
      Drop(request.captures[0], &patch);
      return patch;
    }
    const RE2 pattern(request.captures[0], RE2::Quiet);
    if (!pattern.ok()) return Status(Code::kInvalidArgument, "invalid regexp: " + pattern.error());
    for (const placement::RuleGroup& group : rules.Groups()) {
      if (RE2::PartialMatch(group.id, pattern)) Drop(group.id, &patch);
    }
    return patch;
  }

 private:
  static void Drop(const std::string& group, RulePatch* patch) {
    patch->cleared_groups.push_back(group);
    patch->groups.push_back({.id = group});
  }
};

void AddRuleQueries(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  const auto add = [&](const char* pattern, Result<std::string> (RuleQuery::*answer)() const) {
    api.GetBlocking(pattern, [stores, answer](const HttpRequest& request) -> Result<HttpResponse> {
      RUTILE_ASSIGN_OR_RETURN(const CurrentRules current, ReadCurrentRules(stores->node()));
      const RuleQuery query{*stores, request, current.rules, current.replicas};
      RUTILE_ASSIGN_OR_RETURN(std::string body, (query.*answer)());
      return HttpResponse{.body = std::move(body)};
    });
  };
  add("config/rules", &RuleQuery::All);
  add("config/rules/group/{}", &RuleQuery::OfGroup);
  add("config/rules/key/{}", &RuleQuery::OfKey);
  add("config/rules/region/{}", &RuleQuery::OfRegion);
  add("config/rules/region/{}/detail", &RuleQuery::FitOfRegion);
  add("config/rule/{}/{}", &RuleQuery::One);
  add("config/rule_group/{}", &RuleQuery::Group);
  add("config/rule_groups", &RuleQuery::Groups);
  add("config/placement-rule/{}", &RuleQuery::Bundle);
  add("config/placement-rule", &RuleQuery::Bundles);
}

void AddRuleChanges(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  const auto add = [&stores](PdApi& to, const char* method, const char* pattern,
                             Result<RulePatch> (RuleRequest::*plan)() const, const char* action) {
    Guard* const guard = to.options().guard;
    to.ClientChange(method, pattern, kRuleRights, [=](const HttpRequest& request) {
      const auto edit = [&](const CurrentRules& current, schedule::SchedulingRules*) {
        return (RuleRequest{request, current.rules}.*plan)();
      };
      return UpdateRules(*stores, guard, request, std::string(action) + " successfully.", edit,
                         request.Param("dry_run").has_value());
    });
  };
  PdApi large = api.WithLargeBodies();
  add(api, "POST", "config/rule", &RuleRequest::SetRule, "Update rule");
  add(api, "POST", "config/rules", &RuleRequest::SetRules, "Update rules");
  add(large, "POST", "config/rules/batch", &RuleRequest::Batch, "Batch operations");
  add(api, "POST", "config/rule_group", &RuleRequest::SetGroup, "Update rule group");
  add(large, "POST", "config/placement-rule/{}", &RuleRequest::SetBundle, "Update group and rules");
  add(large, "POST", "config/placement-rule", &RuleRequest::SetBundles, "Update rules and groups");
  add(api, "DELETE", "config/rule/{}/{}", &RuleRequest::DeleteRule, "Delete rule");
  add(api, "DELETE", "config/rule_group/{}", &RuleRequest::DeleteGroup, "Delete rule group");
  add(api, "DELETE", "config/placement-rule/{}", &RuleRequest::DeleteBundle,
      "Delete group and rules");
}

}  // namespace

void AddPdRuleRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  AddRuleQueries(api, stores);
  AddRuleChanges(api, stores);
}

}  // namespace rutile::rpc
