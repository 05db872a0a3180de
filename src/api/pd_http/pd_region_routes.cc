// PD's routes that look up and list regions.

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/pd_http/pd_region_json.h"
#include "api/pd_http/pd_routes.h"
#include "api/pd_http/pd_rule_json.h"
#include "api/pd_http/region_statistics.h"
#include "base/hex.h"
#include "base/text.h"
#include "codec/api_version.h"
#include "codec/boundaries.h"
#include "codec/memcomparable.h"

namespace rutile::rpc {
namespace {

// Decodes a key as the request's "format" parameter says.
Result<std::string> DecodeKeyParam(const HttpRequest& request, std::string key) {
  const std::string format = request.Param("format").value_or("");
  if (format.empty() || format == "raw") return key;
  if (format != "hex") {
    return Status(Code::kInvalidArgument, "format must be hex or raw, not '" + format + "'");
  }
  std::optional<std::string> decoded = FromHex(key);
  if (!decoded) return Status(Code::kInvalidArgument, "the key '" + key + "' is not valid hex");
  return *std::move(decoded);
}

// Returns how many regions to list, with PD's default and maximum. Zero means all of them.
Result<std::size_t> ParseRegionLimit(const HttpRequest& request) {
  constexpr std::size_t kDefaultLimit = 16;
  constexpr std::int64_t kMaxLimit = 10240;
  const std::string text = request.Param("limit").value_or("");
  if (text.empty()) return kDefaultLimit;
  const auto limit = ParseInteger<std::int64_t>(text);
  if (!limit) return Status(Code::kInvalidArgument, "limit must be an integer, not '" + text + "'");
  return static_cast<std::size_t>(std::clamp<std::int64_t>(*limit, 0, kMaxLimit));
}

HttpResponse DescribeRegion(StoreCaller& stores, const placement::Route& route) {
  return {.body = PdRegion(CollectRegionStatistics(stores, {route}).front())};
}

HttpResponse DescribeRegions(StoreCaller& stores, std::vector<placement::Route> routes) {
  return {.body = PdRegions(CollectRegionStatistics(stores, std::move(routes)))};
}

Result<HttpResponse> GetRegionById(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const placement::Route route, FindRouteInPath(stores, request));
  return DescribeRegion(stores, route);
}

Result<HttpResponse> GetRegionByKey(StoreCaller& stores, const HttpRequest& request) {
  // PD decodes this part of the path like a query, so '+' stands for a space.
  RUTILE_ASSIGN_OR_RETURN(std::string text, UnescapeQuery(request.captures[0]));
  RUTILE_ASSIGN_OR_RETURN(const std::string key, DecodeKeyParam(request, std::move(text)));
  const std::optional<placement::Route> route = stores.placement().regions().FindRoute(key);
  if (route) return DescribeRegion(stores, *route);
  return HttpMessage(404, "[PD:region:ErrRegionNotFound]region not found");
}

Result<HttpResponse> ListRegionsInRange(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::string start,
                          DecodeKeyParam(request, request.Param("key").value_or("")));
  RUTILE_ASSIGN_OR_RETURN(const std::string end,
                          DecodeKeyParam(request, request.Param("end_key").value_or("")));
  RUTILE_ASSIGN_OR_RETURN(const std::size_t limit, ParseRegionLimit(request));
  return DescribeRegions(stores, stores.placement().regions().ScanRoutes(start, end, limit));
}

// Lists the regions of a keyspace's raw keys, and then those of its transactional keys.
Result<HttpResponse> ListRegionsOfKeyspace(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t number,
                          ParseUnsignedParam("the keyspace id", request.captures[0]));
  RUTILE_ASSIGN_OR_RETURN(const std::size_t limit, ParseRegionLimit(request));
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(stores.node().placement()));
  const auto id = static_cast<std::uint32_t>(number);
  if (number > codec::kMaxKeyspaceId || !state->keyspaces.contains(id)) {
    return HttpMessage(400, "keyspace does not exist: " + std::to_string(number));
  }
  std::vector<placement::Route> routes;
  std::set<RegionId> listed;  // One region can have keys of both kinds.
  for (const codec::KeyMode mode : {codec::KeyMode::kRaw, codec::KeyMode::kTransactional}) {
    for (placement::Route& route : stores.placement().regions().ScanRoutes(
             codec::EncodeMemcomparable(codec::KeyspacePrefix(mode, id)),
             codec::EncodeMemcomparable(codec::KeyspaceEnd(mode, id)), limit)) {
      if (limit != 0 && routes.size() == limit) break;
      if (listed.insert(route.region.id).second) routes.push_back(std::move(route));
    }
  }
  return DescribeRegions(stores, std::move(routes));
}

Result<HttpResponse> CountAllRegions(StoreCaller& stores, const HttpRequest& /*request*/) {
  const std::size_t count = stores.placement().regions().ScanRoutes("", "", 0).size();
  return HttpResponse{.body = fmt::format(R"({{"count":{},"regions":null}})", count)};
}

Result<HttpResponse> ListRegionsOfStore(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                          ParseUnsignedParam("the store id", request.captures[0]));
  std::string type = request.Param("type").value_or("");
  if (type.empty()) type = "all";
  if (type == "pending") {
    std::vector<RegionStatistics> regions = CollectRegionsWithPendingPeers(stores);
    std::erase_if(regions, [id](const RegionStatistics& region) {
      return std::ranges::count(region.pending_peers, StoreId(id), &store::Peer::store) == 0;
    });
    return HttpResponse{.body = PdRegions(regions)};
  }
  if (type != "all" && type != "leader" && type != "follower" && type != "learner") {
    return HttpMessage(
        400, "type must be all, leader, follower, learner or pending, not '" + type + "'");
  }
  std::vector<placement::Route> routes = stores.placement().regions().ScanRoutes("", "", 0);
  std::erase_if(routes, [&](const placement::Route& route) {
    const store::Peer* peer = route.region.PeerOn(StoreId(id));
    if (peer == nullptr) return true;
    if (type == "all") return false;
    if (peer->role == store::PeerRole::kLearner) return type != "learner";
    return type != (route.leader && route.leader->id == peer->id ? "leader" : "follower");
  });
  return DescribeRegions(stores, std::move(routes));
}

Result<HttpResponse> ListSiblings(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const placement::Route route, FindRouteInPath(stores, request));
  const placement::RegionDirectory& directory = stores.placement().regions();
  const store::Region& region = route.region;
  std::vector<placement::Route> siblings;
  if (auto left = directory.FindRouteBefore(region.start_key)) siblings.push_back(*std::move(left));
  if (!region.end_key.empty()) {
    if (auto right = directory.FindRoute(region.end_key)) siblings.push_back(*std::move(right));
  }
  return DescribeRegions(stores, std::move(siblings));
}

// A measure by which `pd-ctl region top...` ranks regions.
struct RegionRanking {
  std::string_view route;
  std::uint64_t (*measure)(const RegionStatistics& region);
};

constexpr RegionRanking kRegionRankings[] = {
    {"regions/readflow", [](const RegionStatistics& r) { return TotalTraffic(r).read.bytes; }},
    {"regions/writeflow", [](const RegionStatistics& r) { return TotalTraffic(r).written.bytes; }},
    {"regions/readquery", [](const RegionStatistics& r) { return TotalTraffic(r).read.requests; }},
    {"regions/writequery",
     [](const RegionStatistics& r) { return TotalTraffic(r).written.requests; }},
    {"regions/confver",
     [](const RegionStatistics& r) { return r.route.region.epoch.conf_version; }},
    {"regions/version", [](const RegionStatistics& r) { return r.route.region.epoch.version; }},
    {"regions/size", [](const RegionStatistics& r) { return r.bytes; }},
    {"regions/keys", [](const RegionStatistics& r) { return r.keys.value_or(0); }},
    {"regions/cpu", [](const RegionStatistics& r) { return r.load; }},
};

Result<HttpResponse> ListTopRegions(const RegionRanking& ranking, StoreCaller& stores,
                                    const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::size_t limit, ParseRegionLimit(request));
  std::vector<RegionStatistics> regions =
      CollectRegionStatistics(stores, stores.placement().regions().ScanRoutes("", "", 0));
  const std::size_t count = limit == 0 ? regions.size() : std::min(limit, regions.size());
  std::ranges::partial_sort(regions, regions.begin() + static_cast<std::ptrdiff_t>(count),
                            std::greater(), ranking.measure);
  regions.resize(count);
  return HttpResponse{.body = PdRegions(regions)};
}

Result<HttpResponse> GetRegionStats(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::string start,
                          DecodeKeyParam(request, request.Param("start_key").value_or("")));
  RUTILE_ASSIGN_OR_RETURN(const std::string end,
                          DecodeKeyParam(request, request.Param("end_key").value_or("")));
  std::vector<placement::Route> routes = stores.placement().regions().ScanRoutes(start, end, 0);
  if (request.Param("count")) {
    return HttpResponse{.body = fmt::format(R"({{"count":{}}})", routes.size())};
  }
  return HttpResponse{.body = PdRegionStats(CollectRegionStatistics(stores, std::move(routes)))};
}

// TiDB calls this for SHOW TABLE REGIONS and SHOW PLACEMENT.
Result<HttpResponse> GetReplicationState(StoreCaller& stores, const HttpRequest& request) {
  const std::optional<std::string> start = FromHex(request.Param("startKey").value_or(""));
  const std::optional<std::string> end = FromHex(request.Param("endKey").value_or(""));
  if (!start || !end) return HttpMessage(400, "startKey and endKey must be in hex");
  node::Node& node = stores.node();
  // The caller may just have changed the rules through another node.
  const bool knows_rules = node.placement().Leader() && AwaitCurrentState(node.placement()).ok();
  const auto state = knows_rules ? schedule::ReplicationStateOf(
                                       node.placement(), node.max_down_time(), {*start, *end})
                                 : schedule::ReplicationState::kInProgress;
  return HttpMessage(200, PdReplicationState(state));
}

Result<HttpResponse> ListAllRegions(StoreCaller& stores, const HttpRequest& /*request*/) {
  return DescribeRegions(stores, stores.placement().regions().ScanRoutes("", "", 0));
}

}  // namespace

Result<placement::Route> FindRouteInPath(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                          ParseUnsignedParam("the region id", request.captures[0]));
  if (id == 0)
    return Status(Code::kInvalidArgument, "[PD:region:ErrRegionInvalidID]invalid region id");
  std::optional<placement::Route> route =
      stores.placement().regions().FindRoute(codec::ResolveRegionAlias(id));
  if (route) return *std::move(route);
  return Status(Code::kNotFound,
                fmt::format("[PD:region:ErrRegionNotFound]region {} not found", id));
}

void AddPdRegionRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  const auto get = [&](std::string_view pattern, auto handler) {
    api.GetRegions(pattern, WithStores(stores, std::move(handler)));
  };
  get("region/id/{}", GetRegionById);
  get("region/key/{...}", GetRegionByKey);
  get("regions", ListAllRegions);
  api.Get("regions/count", WithStores(stores, CountAllRegions));
  get("regions/key", ListRegionsInRange);
  get("regions/keyspace/id/{}", ListRegionsOfKeyspace);
  api.GetBlocking("regions/replicated", WithStores(stores, GetReplicationState));
  get("regions/sibling/{}", ListSiblings);
  get("regions/store/{}", ListRegionsOfStore);
  api.GetBlocking("stats/region", WithStores(stores, GetRegionStats));
  for (const RegionRanking& ranking : kRegionRankings) {
    get(ranking.route, std::bind_front(ListTopRegions, ranking));
  }
}

}  // namespace rutile::rpc
