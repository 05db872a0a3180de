// PD's routes for store limits, store weights and the removal of tombstones.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "api/pd_http/config_update.h"
#include "api/pd_http/pd_body.h"
#include "api/pd_http/pd_routes.h"
#include "base/json.h"
#include "base/text.h"

namespace rutile::rpc {
namespace {

using placement::PdSettings;
using placement::StoreLimit;
using placement::StoreStatus;

// Returns the stores with all earlier changes, including the tombstones that are still listed.
Result<std::vector<StoreStatus>> AwaitListedStores(node::Node& node) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  return ListedStores(*state, node.placement().Stores(/*with_tombstones=*/true));
}

Result<StoreId> FindStoreInPath(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                          ParseUnsignedParam("the store id", request.captures[0]));
  RUTILE_ASSIGN_OR_RETURN(const auto stores, AwaitListedStores(node));
  for (const StoreStatus& store : stores) {
    if (store.info.id == StoreId(id)) return store.info.id;
  }
  return Status(Code::kInvalidArgument, fmt::format("store {} not found", id));
}

// Returns the stores that have any one of the labels.
Result<std::vector<StoreId>> FindStoresByLabels(node::Node& node, const BodyJson& labels) {
  if (!labels.is_object() ||
      !std::all_of(labels.begin(), labels.end(), std::mem_fn(&BodyJson::is_string))) {
    return MalformedBody("'labels' must be an object of strings");
  }
  RUTILE_ASSIGN_OR_RETURN(auto stores, AwaitListedStores(node));
  std::vector<StoreId> found;
  for (StoreStatus& store : stores) {
    store.labels.try_emplace("engine", "tikv");
    for (auto label = labels.begin(); label != labels.end(); ++label) {
      const auto own = store.labels.find(AsciiLower(label.key()));
      if (own == store.labels.end() || *label != own->second) continue;
      found.push_back(store.info.id);
      break;
    }
  }
  return found;
}

// Returns the rates that a request's `type` selects.
Result<std::vector<double StoreLimit::*>> ReadLimitType(const BodyJson& type) {
  std::vector<double StoreLimit::*> rates;
  if (type.is_null() || type == "add-peer" || type == BodyJson(""))
    rates.push_back(&StoreLimit::add_peer);
  if (type.is_null() || type == "remove-peer") rates.push_back(&StoreLimit::remove_peer);
  if (rates.empty()) return MalformedBody("'type' must be add-peer or remove-peer");
  return rates;
}

// Serves the route of one store and that of all stores.
Result<HttpResponse> SetStoreLimits(node::Node& node, const HttpRequest& request) {
  if (request.Param("ttlSecond")) return HttpMessage(400, "a store limit cannot have a ttlSecond");
  RUTILE_ASSIGN_OR_RETURN(const BodyJson body, ParseBody(request.body, BodyType::kObject));
  const double rate = MemberOf(body, "rate").is_number() ? body["rate"].get<double>() : 0;
  if (rate <= 0) return MalformedBody("'rate' must be a number above 0");
  RUTILE_ASSIGN_OR_RETURN(const auto types, ReadLimitType(MemberOf(body, "type")));
  const bool is_default = request.captures.empty() && !body.contains("labels");
  std::vector<StoreId> ids;
  if (!request.captures.empty()) {
    RUTILE_ASSIGN_OR_RETURN(ids.emplace_back(), FindStoreInPath(node, request));
  } else if (!is_default) {
    RUTILE_ASSIGN_OR_RETURN(ids, FindStoresByLabels(node, body["labels"]));
  }
  const auto edit = [=](PdSettings& pd) {
    for (const auto type : types) {
      for (const StoreId id : ids) pd.stores[id].limit.*type = rate;
      if (!is_default) continue;
      pd.default_limit.*type = rate;
      for (auto& [id, store] : pd.stores) store.limit.*type = 0;
    }
  };
  const std::string name = "store limit " + (request.captures.empty() ? "all" : ToString(ids[0]));
  RUTILE_RETURN_IF_ERROR(UpdatePdSettings(node, name, request.body, edit));
  return HttpMessage(200, "The store limit is updated.");
}

Result<HttpResponse> GetStoreLimits(node::Node& node, const HttpRequest& request) {
  const std::string flag = AsciiLower(request.Param("include_tombstone").value_or(""));
  const bool with_tombstones = flag == "true" || flag == "t" || flag == "1";
  if (!with_tombstones && !flag.empty() && flag != "false" && flag != "f" && flag != "0") {
    return HttpMessage(400, "include_tombstone must be true or false");
  }
  RUTILE_ASSIGN_OR_RETURN(const auto stores, AwaitListedStores(node));
  const PdSettings pd = PdSettings::Of(*node.placement().View()->settings);
  BodyJson json = BodyJson::object();
  for (const StoreStatus& store : stores) {
    if (store.state == placement::StoreState::kTombstone && !with_tombstones) continue;
    const StoreLimit limit = pd.LimitOf(store.info.id, store.state);
    json[ToString(store.info.id)] = {{"add-peer", GoNumber(limit.add_peer)},
                                     {"remove-peer", GoNumber(limit.remove_peer)}};
  }
  return HttpResponse{.body = DumpJson(json, /*indent=*/2)};
}

Result<HttpResponse> SetStoreWeights(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson body, ParseBody(request.body, BodyType::kObject));
  const auto weight = [&body](const char* name) {
    return MemberOf(body, name).is_number() ? body[name].get<double>() : -1;
  };
  const double leader = weight("leader"), region = weight("region");
  if (leader < 0 || region < 0)
    return MalformedBody("'leader' and 'region' must be numbers of at least 0");
  RUTILE_ASSIGN_OR_RETURN(const StoreId id, FindStoreInPath(node, request));
  const auto edit = [=](PdSettings& pd) {
    pd.stores[id].leader_weight = leader;
    pd.stores[id].region_weight = region;
  };
  RUTILE_RETURN_IF_ERROR(
      UpdatePdSettings(node, "store weight " + ToString(id), request.body, edit));
  return HttpMessage(200, "The store's weight is updated.");
}

Result<HttpResponse> RemoveTombstones(node::Node& node, const HttpRequest& /*request*/) {
  RUTILE_ASSIGN_OR_RETURN(const auto stores, AwaitListedStores(node));
  const schedule::ClusterInfo cluster = node.GetClusterInfo();
  std::vector<std::uint64_t> ids;
  for (const StoreStatus& store : stores) {
    // After a forced removal, regions may still have peers on a tombstone. Clients look those up.
    if (store.state == placement::StoreState::kTombstone &&
        !cluster.store_indexes.contains(store.info.id))
      ids.push_back(store.info.id.value());
  }
  const auto edit = [ids](PdSettings& pd) {
    for (const std::uint64_t id : ids) pd.stores[StoreId(id)] = {.is_unlisted = true};
  };
  RUTILE_RETURN_IF_ERROR(UpdatePdSettings(node, "store remove-tombstone",
                                          fmt::format("{}", fmt::join(ids, ",")), edit));
  return HttpMessage(200, "The tombstones are removed.");
}

}  // namespace

void AddPdStoreSettingRoutes(PdApi& api, node::Node& node) {
  const auto bound = [&node](auto serve) { return std::bind_front(serve, std::ref(node)); };
  api.GetBlocking("stores/limit", bound(GetStoreLimits));
  api.OperatorChange("POST", "stores/limit", bound(SetStoreLimits));
  api.OperatorChange("POST", "store/{}/limit", bound(SetStoreLimits));
  api.OperatorChange("POST", "store/{}/weight", bound(SetStoreWeights));
  api.OperatorChange("DELETE", "stores/remove-tombstone", bound(RemoveTombstones));
}

}  // namespace rutile::rpc
