// PD's routes that list hot regions.

#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <utility>

#include "api/pd_http/pd_region_json.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "api/pd_http/region_statistics.h"
#include "api/pd_http/statistics_calls.h"
#include "base/json.h"

namespace rutile::rpc {
namespace {

using Json = nlohmann::ordered_json;
using HotRegion = HotRegionsResponse::Region;

std::map<StoreId, HotRegionsResponse> CollectHotRegions(StoreCaller& stores,
                                                        const std::set<StoreId>& ids,
                                                        const HotRegionsRequest& request) {
  std::map<StoreId, HotRegionsRequest> requests;
  for (const StoreId id : ids) requests[id] = request;
  return stores.Call(kGetHotRegionsCall, requests, kStatisticsTimeout, LocalHotRegions);
}

// Returns the fields that both routes have.
Json HotRegionJson(StoreId store, const HotRegion& hot) {
  return {{"region_id", hot.region_id()}, {"store_id", store.value()},
          {"is_leader", hot.is_leader()}, {"is_learner", hot.is_learner()},
          {"hot_degree", hot.degree()},   {"flow_bytes", hot.per_second().bytes()}};
}

Json HotStoreJson(StoreId store, const HotRegionsResponse& response, bool is_write,
                  bool only_leaders) {
  Json regions = Json::array();
  store::Flow total;
  for (const HotRegion& hot : response.regions()) {
    if (hot.is_write() != is_write || (only_leaders && !hot.is_leader())) continue;
    const RegionFlow& rate = hot.per_second();
    total += {.bytes = rate.bytes(), .keys = rate.keys(), .requests = rate.requests()};
    regions.push_back(HotRegionJson(store, hot));
    regions.back().update({{"flow_keys", rate.keys()}, {"flow_query", rate.requests()}});
  }
  return {{"total_flow_bytes", total.bytes},
          {"total_flow_keys", total.keys},
          {"total_flow_query", total.requests},
          {"regions_count", regions.size()},
          {"statistics", regions}};
}

Result<HttpResponse> ListHotRegions(bool is_write, StoreCaller& stores,
                                    const HttpRequest& request) {
  std::set<StoreId> ids;
  for (const auto& [name, value] : request.query) {
    if (name != "store_id") continue;
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id, ParseUnsignedParam("the store id", value));
    if (!stores.placement().FindNode(StoreId(id))) {
      return HttpMessage(404, "store " + value + " not found");
    }
    ids.emplace(id);
  }
  if (ids.empty()) ids = stores.StoresWithStatistics();
  Json json = {{"as_peer", Json::object()}, {"as_leader", Json::object()}};
  for (const auto& [id, response] : CollectHotRegions(stores, ids, {})) {
    json["as_peer"][ToString(id)] = HotStoreJson(id, response, is_write, /*only_leaders=*/false);
    json["as_leader"][ToString(id)] = HotStoreJson(id, response, is_write, /*only_leaders=*/true);
  }
  return HttpResponse{.body = DumpJson(json)};
}

HttpResponse ListHotStores(StoreCaller& stores, const HttpRequest& /*request*/) {
  return {.body = PdHotStores(CollectRegionStatistics(
              stores, stores.placement().regions().ScanRoutes("", "", 0), KeyCounts::kSkipped))};
}

// TiDB asks every member of PD for its history and concatenates the answers, so each store must be
// in exactly one. A member answers for its own store, and the leader also for the stores that are
// not members.
std::set<StoreId> StoresInHistory(StoreCaller& stores) {
  const placement::Placement& placement = stores.placement();
  std::set<StoreId> ids;
  if (placement.IsLeader()) ids = stores.StoresWithStatistics();
  for (const placement::Member& member : placement.members()) ids.erase(member.store);
  ids.insert(placement.self());
  return ids;
}

std::string HotTypeOf(const HotRegion& hot) { return hot.is_write() ? "write" : "read"; }

bool MatchesFilter(const HotHistoryFilter& filter, StoreId store, const HotRegion& hot) {
  const auto allows = [](const auto& set, const auto& value) {
    return set.empty() || set.contains(value);
  };
  return allows(filter.regions, hot.region_id()) && allows(filter.stores, store.value()) &&
         allows(filter.peers, hot.peer_id()) && allows(filter.is_leader, hot.is_leader()) &&
         allows(filter.is_learner, hot.is_learner()) && allows(filter.types, HotTypeOf(hot));
}

Result<HttpResponse> ListHotHistory(StoreCaller& stores, const HttpRequest& http) {
  RUTILE_ASSIGN_OR_RETURN(const HotHistoryFilter filter, ParseHotHistoryFilter(http.body));
  HotRegionsRequest request;
  request.set_wants_history(true);
  request.set_start_ms(filter.start_ms);
  request.set_end_ms(filter.end_ms);
  std::multimap<std::uint64_t, Json> by_time;
  for (const auto& [id, response] : CollectHotRegions(stores, StoresInHistory(stores), request)) {
    for (const HotRegion& hot : response.regions()) {
      if (!MatchesFilter(filter, id, hot)) continue;
      Json& entry = by_time.emplace(hot.time_ms(), HotRegionJson(id, hot))->second;
      entry.update({{"update_time", hot.time_ms()},
                    {"peer_id", hot.peer_id()},
                    {"hot_region_type", HotTypeOf(hot)},
                    {"key_rate", hot.per_second().keys()},
                    {"query_rate", hot.per_second().requests()},
                    {"start_key", PdKey(hot.start_key())},
                    {"end_key", PdKey(hot.end_key())}});
    }
  }
  Json entries = Json::array();
  for (auto& [time_ms, entry] : by_time) entries.push_back(std::move(entry));
  return HttpResponse{.body = DumpJson(Json{{"history_hot_region", std::move(entries)}})};
}

}  // namespace

void AddPdHotRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  for (const bool is_write : {false, true}) {
    api.GetBlocking(is_write ? "hotspot/regions/write" : "hotspot/regions/read",
                    WithStores(stores, std::bind_front(ListHotRegions, is_write)));
  }
  api.GetBlocking("hotspot/regions/history", WithStores(stores, ListHotHistory));
  api.GetBlocking("hotspot/stores", WithStores(stores, ListHotStores));
}

}  // namespace rutile::rpc
