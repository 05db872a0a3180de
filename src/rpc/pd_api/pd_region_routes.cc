// PD's routes that look up and list regions.

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crypto/digest.h"
#include "rpc/pd_api/pd_region_json.h"
#include "rpc/pd_api/pd_routes.h"
#include "rpc/pd_api/region_statistics.h"

namespace rutile::rpc {
namespace {

// Decodes a key as the request's "format" parameter says.
Result<std::string> DecodeKeyParam(const HttpRequest& request, std::string key) {
  const std::string format = request.Param("format").value_or("");
  if (format.empty() || format == "raw") return key;
  if (format != "hex") {
    return Status(Code::kInvalidArgument, "format must be hex or raw, not '" + format + "'");
  }
  std::optional<std::string> decoded = crypto::FromHex(key);
  if (!decoded) return Status(Code::kInvalidArgument, "the key '" + key + "' is not valid hex");
  return *std::move(decoded);
}

// Returns how many regions to list, with PD's default and maximum. Zero means all of them.
Result<std::size_t> ParseRegionLimit(const HttpRequest& request) {
  constexpr std::size_t kDefaultLimit = 16;
  constexpr std::int64_t kMaxLimit = 10240;
  const std::string text = request.Param("limit").value_or("");
  if (text.empty()) return kDefaultLimit;
  std::int64_t limit = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), limit);
  if (error != std::errc() || end != text.data() + text.size()) {
    return Status(Code::kInvalidArgument, "limit must be an integer, not '" + text + "'");
  }
  return static_cast<std::size_t>(std::clamp<std::int64_t>(limit, 0, kMaxLimit));
}

HttpResponse DescribeRegion(StoreCaller& stores, const placement::Route& route) {
  return {.body = PdRegion(CollectRegionStatistics(stores, {route}).front())};
}

HttpResponse DescribeRegions(StoreCaller& stores, std::vector<placement::Route> routes) {
  return {.body = PdRegions(CollectRegionStatistics(stores, std::move(routes)))};
}

Result<HttpResponse> GetRegionById(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                          ParseUnsignedParam("the region id", request.captures[0]));
  if (id == 0) return HttpMessage(400, "[PD:region:ErrRegionInvalidID]invalid region id");
  const std::optional<placement::Route> route =
      stores.placement().regions().FindRoute(RegionId(id));
  if (route) return DescribeRegion(stores, *route);
  return HttpMessage(404, fmt::format("[PD:region:ErrRegionNotFound]region {} not found", id));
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

Result<HttpResponse> ListRegionsOfStore(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                          ParseUnsignedParam("the store id", request.captures[0]));
  std::string type = request.Param("type").value_or("");
  if (type.empty()) type = "all";
  if (type != "all" && type != "leader" && type != "follower" && type != "learner") {
    return HttpMessage(400, "type must be all, leader, follower or learner, not '" + type + "'");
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
  const std::optional<std::string> start = crypto::FromHex(request.Param("startKey").value_or(""));
  const std::optional<std::string> end = crypto::FromHex(request.Param("endKey").value_or(""));
  if (!start || !end) return HttpMessage(400, "startKey and endKey must be in hex");
  const placement::Placement& placement = stores.placement();
  const std::uint64_t wanted = placement.nodes().size() == 1 ? 1 : placement.replicas();
  const auto is_replicated = [wanted](const placement::Route& route) {
    const std::vector<store::Peer>& peers = route.region.peers;
    const auto voters = std::ranges::count(peers, store::PeerRole::kVoter, &store::Peer::role);
    return !route.region.joint && std::cmp_greater_equal(voters, wanted);
  };
  const bool is_done =
      std::ranges::all_of(placement.regions().ScanRoutes(*start, *end, 0), is_replicated);
  return HttpResponse{.body = is_done ? R"("REPLICATED")" : R"("INPROGRESS")"};
}

Result<HttpResponse> ListAllRegions(StoreCaller& stores, const HttpRequest& /*request*/) {
  return DescribeRegions(stores, stores.placement().regions().ScanRoutes("", "", 0));
}

}  // namespace

void AddPdRegionRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  const auto get = [&](std::string_view pattern, auto handler) {
    api.Get(
        pattern,
        [stores, handler](const HttpRequest& request) { return handler(*stores, request); },
        RouteCost::kBlocking);
  };
  get("region/id/{}", GetRegionById);
  get("region/key/{...}", GetRegionByKey);
  get("regions", ListAllRegions);
  get("regions/key", ListRegionsInRange);
  get("regions/replicated", GetReplicationState);
  get("regions/store/{}", ListRegionsOfStore);
  get("stats/region", GetRegionStats);
}

}  // namespace rutile::rpc
