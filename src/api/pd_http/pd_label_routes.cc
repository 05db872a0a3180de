// PD's routes for label rules: scheduling pauses, TiCDC's isolated ranges and table attributes.
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/pd_http/pd_body.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "api/pd_http/pd_rule_json.h"
#include "api/pd_http/region_operators.h"
#include "api/pd_http/rule_update.h"
#include "base/json.h"

namespace rutile::rpc {
namespace {

// An id names one rule, so setting it deletes a rule of another kind.
placement::RulePatch ApplyLabelRulePatch(const LabelRulePatch& labels,
                                         const CurrentRules& /*current*/,
                                         schedule::SchedulingRules* rules) {
  placement::RulePatch patch;
  const auto erase = [&](const std::string& id) {
    rules->pauses.erase(id);
    rules->isolations.erase(id);
    if (!labels.attributes.contains(id)) patch.deleted_label_rules.push_back(id);
  };
  std::ranges::for_each(labels.deletes, erase);
  for (const auto& [id, pause] : labels.sets) {
    erase(id);
    rules->pauses[id] = pause;
  }
  for (const auto& [id, rule] : labels.isolations) {
    erase(id);
    rules->isolations[id] = rule;
  }
  for (const auto& [id, rule] : labels.attributes) {
    erase(id);
    patch.label_rules.push_back(rule);
  }
  return patch;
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

Result<HttpResponse> PatchLabelRules(Guard* guard, StoreCaller& stores, const HttpRequest& request,
                                     const LabelRulePatch& patch) {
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
      UpdateRules(stores, guard, request, "Update region label rules successfully.",
                  std::bind_front(ApplyLabelRulePatch, std::cref(patch))));
  if (response.status != 200) return response;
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
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now_ms,
                          AwaitClusterMillis(stores.node().placement()));
  RUTILE_ASSIGN_OR_RETURN(const LabelRulePatch patch, parse(request.body, now_ms));
  if (guard != nullptr && !patch.isolations.empty()) {
    if (auto denial = AuthorizeHttp(*guard, request, "/pdpb.PD/SplitRegions"))
      return *std::move(denial);
  }
  return PatchLabelRules(guard, stores, request, patch);
}

Result<HttpResponse> DeleteLabelRule(Guard* guard, StoreCaller& stores,
                                     const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(std::string id, UnescapePath(request.captures[0]));
  return PatchLabelRules(guard, stores, request, {.deletes = {std::move(id)}});
}

// Returns the rules of all kinds that have these ids, or all rules if `ids` is null.
Result<std::vector<ShownLabelRule>> FindLabelRules(node::Node& node,
                                                   const std::set<std::string>* ids) {
  RUTILE_ASSIGN_OR_RETURN(const CurrentRules current, ReadCurrentRules(node));
  std::vector<ShownLabelRule> rules = ShowAsLabelRules(current.scheduling, current.now_ms);
  if (ids == nullptr) {
    for (const auto* rule : current.rules.LabelRules()) rules.push_back({.rule = *rule});
    return rules;
  }
  std::erase_if(rules,
                [ids](const ShownLabelRule& shown) { return !ids->contains(shown.rule.id); });
  for (const std::string& id : *ids) {
    if (const auto* rule = current.rules.FindLabelRule(id)) rules.push_back({.rule = *rule});
  }
  return rules;
}

Result<HttpResponse> ListLabelRules(StoreCaller& stores, const HttpRequest& /*request*/) {
  RUTILE_ASSIGN_OR_RETURN(const auto rules, FindLabelRules(stores.node(), nullptr));
  return HttpResponse{.body = PdArray(rules, PdLabelRule)};
}

Result<HttpResponse> ListLabelRulesByIds(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> list, ParseRuleIds(request.body));
  const std::set<std::string> ids(list.begin(), list.end());
  RUTILE_ASSIGN_OR_RETURN(const auto rules, FindLabelRules(stores.node(), &ids));
  return HttpResponse{.body = PdArray(rules, PdLabelRule)};
}

Result<HttpResponse> GetLabelRule(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::string id, UnescapePath(request.captures[0]));
  const std::set<std::string> ids = {id};
  RUTILE_ASSIGN_OR_RETURN(const auto rules, FindLabelRules(stores.node(), &ids));
  if (rules.empty()) return HttpMessage(404, "there is no label rule " + id);
  return HttpResponse{.body = PdLabelRule(rules.front())};
}

// Lists the labels of the rules that cover a whole region, or returns the one that the path names.
Result<HttpResponse> GetRegionLabels(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const placement::Route route, FindRouteInPath(stores, request));
  RUTILE_ASSIGN_OR_RETURN(auto rules, FindLabelRules(stores.node(), nullptr));
  std::ranges::stable_sort(rules, {}, [](const ShownLabelRule& shown) { return shown.rule.index; });
  const KeyRange keys{route.region.start_key, route.region.end_key};
  const auto covers = [&keys](const KeyRange& range) { return range.Contains(keys); };
  std::map<std::string, std::string> labels;
  for (const ShownLabelRule& shown : rules) {
    if (std::ranges::none_of(shown.rule.ranges, covers)) continue;
    for (const auto& [key, value] : shown.rule.labels) labels[key] = value;
  }
  if (request.captures.size() > 1) return HttpMessage(200, labels[request.captures[1]]);
  BodyJson list = BodyJson::array();
  for (const auto& [key, value] : labels) list.push_back({{"key", key}, {"value", value}});
  return HttpResponse{.body = DumpJson(list)};
}

}  // namespace

void AddPdLabelRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  Guard* const guard = api.options().guard;
  PdApi large = api.WithLargeBodies();
  api.GetBlocking("config/region-label/rules", WithStores(stores, ListLabelRules));
  large.GetBlocking("config/region-label/rules/ids", WithStores(stores, ListLabelRulesByIds));
  api.GetBlocking("config/region-label/rule/{...}", WithStores(stores, GetLabelRule));
  api.GetBlocking("region/id/{}/labels", WithStores(stores, GetRegionLabels));
  api.GetBlocking("region/id/{}/label/{}", WithStores(stores, GetRegionLabels));
  api.ClientChange("POST", "config/region-label/rule", kRuleRights,
                   WithStores(stores, std::bind_front(SetLabelRules, ParseLabelRule, guard)));
  large.ClientChange(
      "PATCH", "config/region-label/rules", kRuleRights,
      WithStores(stores, std::bind_front(SetLabelRules, ParseLabelRulePatch, guard)));
  api.ClientChange("DELETE", "config/region-label/rule/{...}", kRuleRights,
                   WithStores(stores, std::bind_front(DeleteLabelRule, guard)));
}

}  // namespace rutile::rpc
