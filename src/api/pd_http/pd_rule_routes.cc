// PD's routes for label rules, placement rules and the schedule configuration.
//
// Rutile has no placement rules. Adding one fails, and deleting one succeeds because it is then
// absent, as in PD. The rest is kept in schedule::SchedulingRules.

#include <fmt/core.h>

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/pd_http/pd_json.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "api/pd_http/region_operators.h"
#include "schedule/plan/scheduling_rules.h"

namespace rutile::rpc {
namespace {

using schedule::SchedulingRules;

// Reads the rules linearizably, even on a follower.
Result<SchedulingRules> CurrentRules(node::Node& node) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  return schedule::ReadSchedulingRules(state->etcd, node.cluster_clock().WallMillis());
}

// Applies `edit` atomically. It may be called several times.
Result<HttpResponse> UpdateRules(node::Node& node,
                                 const std::function<void(SchedulingRules*)>& edit) {
  const auto update = [&](const placement::EtcdStore& etcd) -> Result<ValueUpdate> {
    const SchedulingRules before =
        schedule::ReadSchedulingRules(etcd, node.cluster_clock().WallMillis());
    SchedulingRules after = before;
    edit(&after);
    if (after == before) return ValueUpdate();
    std::string value = schedule::EncodeSchedulingRules(after);
    if (value.size() <= SchedulingRules::kMaxEncodedBytes) return ValueUpdate(std::move(value));
    return Status(
        Code::kInvalidArgument,
        fmt::format("the scheduling rules would exceed {} bytes; delete some label rules first",
                    SchedulingRules::kMaxEncodedBytes));
  };
  RUTILE_ASSIGN_OR_RETURN(const bool is_changed,
                          AwaitValueUpdate(node.placement(), SchedulingRules::kKey, update));
  return HttpMessage(
      200, is_changed ? "The scheduling rules are updated." : "There is nothing to change.");
}

void ApplyLabelRulePatch(const LabelRulePatch& patch, SchedulingRules* rules) {
  for (const std::string& id : patch.deletes) {
    rules->pauses.erase(id);
    rules->isolations.erase(id);
  }
  for (const auto& [id, pause] : patch.sets) {
    rules->isolations.erase(id);
    rules->pauses[id] = pause;
  }
  for (const auto& [id, rule] : patch.isolations) {
    rules->pauses.erase(id);
    rules->isolations[id] = rule;
  }
}

// Makes `key` a region boundary, unless it already is one.
Status SplitAtLabelBoundary(StoreCaller& stores, const std::string& key) {
  std::optional<placement::Route> route;
  // The route of a child of the previous split may not have arrived yet.
  RUTILE_RETURN_IF_ERROR(AwaitCondition("the election of the region's leader", [&] {
    route = stores.placement().regions().FindRoute(key);
    return route && (route->leader || route->region.start_key == key);
  }));
  if (route->region.start_key == key) return {};
  const OperatorRequest split{
      .kind = OperatorRequest::Kind::kSplit, .region = route->region.id, .split_key = key};
  return RunOperator(stores, split, /*region_bytes=*/0);
}

Result<HttpResponse> PatchLabelRules(StoreCaller& stores, const LabelRulePatch& patch) {
  constexpr std::size_t kMaxBoundaries = 64;
  const std::set<std::string> boundaries = schedule::IsolationBoundaries(patch.isolations);
  if (boundaries.size() > kMaxBoundaries) {
    return Status(Code::kInvalidArgument,
                  fmt::format("the data-type=meta rules of one request may have {} boundaries; "
                              "send fewer ranges at once",
                              kMaxBoundaries));
  }
  if (!patch.isolations.empty()) {
    RUTILE_RETURN_IF_ERROR(
        AwaitClusterVersion(stores.node().placement(), placement::cluster_version::kChangeFeeds));
  }
  RUTILE_ASSIGN_OR_RETURN(
      HttpResponse response,
      UpdateRules(stores.node(), std::bind_front(ApplyLabelRulePatch, std::cref(patch))));
  for (const std::string& key : boundaries) {
    if (Status split = SplitAtLabelBoundary(stores, key); !split.ok()) {
      return std::move(split).WithContext(
          "the label rules are stored, but the request must be repeated to split their regions");
    }
  }
  return response;
}

using LabelParser = Result<LabelRulePatch> (*)(std::string_view body, std::uint64_t now_ms);

Result<HttpResponse> SetLabelRules(LabelParser parse, Guard* guard, StoreCaller& stores,
                                   const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const LabelRulePatch patch,
                          parse(request.body, stores.node().cluster_clock().WallMillis()));
  if (guard != nullptr && !patch.isolations.empty()) {
    if (auto denial = AuthorizeHttp(*guard, request, "/pdpb.PD/SplitRegions"))
      return *std::move(denial);
  }
  return PatchLabelRules(stores, patch);
}

void AddLabelRuleRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  node::Node& node = stores->node();
  const Clock& clock = node.cluster_clock();
  Guard* const guard = api.options().guard;
  api.GetBlocking("config/region-label/rules",
                  [&node, &clock](const HttpRequest&) -> Result<HttpResponse> {
                    const std::uint64_t now_ms = clock.WallMillis();
                    RUTILE_ASSIGN_OR_RETURN(const SchedulingRules rules, CurrentRules(node));
                    return HttpResponse{.body = PdLabelRules(rules, now_ms)};
                  });
  api.GetBlocking(
      "config/region-label/rules/ids",
      [&node, &clock](const HttpRequest& request) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> list, ParseRuleIds(request.body));
        const std::set<std::string> ids(list.begin(), list.end());
        const std::uint64_t now_ms = clock.WallMillis();
        RUTILE_ASSIGN_OR_RETURN(SchedulingRules rules, CurrentRules(node));
        const auto is_unwanted = [&ids](const auto& rule) { return !ids.contains(rule.first); };
        std::erase_if(rules.pauses, is_unwanted);
        std::erase_if(rules.isolations, is_unwanted);
        return HttpResponse{.body = PdLabelRules(rules, now_ms)};
      });
  api.ClientChange("POST", "config/region-label/rule", kRuleRights,
                   WithStores(stores, std::bind_front(SetLabelRules, ParseLabelRule, guard)));
  api.ClientChange("PATCH", "config/region-label/rules", kRuleRights,
                   WithStores(stores, std::bind_front(SetLabelRules, ParseLabelRulePatch, guard)));
  api.ClientChange("DELETE", "config/region-label/rule/{...}", kRuleRights,
                   [stores](const HttpRequest& request) -> Result<HttpResponse> {
                     RUTILE_ASSIGN_OR_RETURN(std::string id, UnescapePath(request.captures[0]));
                     return PatchLabelRules(*stores, LabelRulePatch{.deletes = {std::move(id)}});
                   });
}

void AddRuleGroupRoutes(PdApi& api, node::Node& node) {
  api.GetBlocking("config/rule_group/{}",
                  [&node](const HttpRequest& request) -> Result<HttpResponse> {
                    RUTILE_ASSIGN_OR_RETURN(const SchedulingRules rules, CurrentRules(node));
                    return HttpResponse{.body = PdRuleGroup(rules, request.captures[0])};
                  });
  api.ClientChange("POST", "config/rule_group", kRuleRights,
                   [&node](const HttpRequest& request) -> Result<HttpResponse> {
                     RUTILE_ASSIGN_OR_RETURN(const auto group, ParseRuleGroup(request.body));
                     return UpdateRules(node, [&group](SchedulingRules* rules) {
                       rules->groups[group.first] = group.second;
                     });
                   });
  api.ClientChange(
      "DELETE", "config/rule_group/{}", kRuleRights, [&node](const HttpRequest& request) {
        return UpdateRules(
            node, [&request](SchedulingRules* rules) { rules->groups.erase(request.captures[0]); });
      });
}

// FLASHBACK CLUSTER reads the merge limit, sets it to zero, and restores it at the end.
void AddScheduleConfigRoutes(PdApi& api, node::Node& node) {
  api.GetBlocking(
      "config/schedule",
      [&node, options = api.options()](const HttpRequest&) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
        return HttpResponse{.body = PdScheduleConfig(state->etcd, node.cluster_clock().WallMillis(),
                                                     RegionBytesOf(options))};
      });
  api.ClientChange("POST", "config/schedule", kRuleRights,
                   [&node](const HttpRequest& request) -> Result<HttpResponse> {
                     if (request.Param("ttlSecond")) return SetTemporaryConfig(node, request);
                     RUTILE_ASSIGN_OR_RETURN(const auto limit, ParseScheduleConfig(request.body));
                     return UpdateRules(
                         node, [&limit](SchedulingRules* rules) { rules->merge_limit = limit; });
                   });
}

Result<HttpResponse> RespondToRuleDeletion(const Status& check) {
  RUTILE_RETURN_IF_ERROR(check);
  return HttpMessage(200, "There is nothing to change.");
}

void AddPlacementRuleRoutes(PdApi& api) {
  for (const char* pattern : {"config/rules", "config/rules/group/{}", "config/placement-rule"}) {
    api.Get(pattern, [](const HttpRequest&) { return HttpResponse{.body = "[]"}; });
  }
  api.Get("config/placement-rule/{}",
          [](const HttpRequest&) { return HttpResponse{.body = "{}"}; });
  api.ClientChange("POST", "config/placement-rule", kRuleRights, [](const HttpRequest& request) {
    return RespondToRuleDeletion(CheckRuleBundles(request.body));
  });
  api.ClientChange("POST", "config/rules/batch", kRuleRights, [](const HttpRequest& request) {
    return RespondToRuleDeletion(CheckRuleBatch(request.body));
  });
  api.ClientChange("DELETE", "config/rule/{}/{}", kRuleRights, [](const HttpRequest& request) {
    return RespondToRuleDeletion(CheckRuleDeletion(request.captures[0], request.captures[1]));
  });
  api.Reject("POST", "config/rule", "Rutile places all regions alike: it has no placement rules");
}

}  // namespace

void AddPdRuleRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  node::Node& node = stores->node();
  AddLabelRuleRoutes(api, stores);
  AddRuleGroupRoutes(api, node);
  AddScheduleConfigRoutes(api, node);
  AddPlacementRuleRoutes(api);
}

}  // namespace rutile::rpc
