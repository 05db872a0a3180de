// PD's routes that find regions in an unusual state, for `pd-ctl region check`.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/pd_http/pd_routes.h"
#include "api/pd_http/region_statistics.h"
#include "base/json.h"
#include "base/range_gaps.h"
#include "node/health/health.h"
#include "schedule/plan/schedule_limits.h"

namespace rutile::rpc {
namespace {

// A region and what a check compares it with.
struct CheckedRegion {
  std::uint64_t Count(store::PeerRole role) const {
    return static_cast<std::uint64_t>(std::ranges::count(region.peers, role, &store::Peer::role));
  }
  std::uint64_t Voters() const { return region.peers.size() - Count(store::PeerRole::kLearner); }
  bool HasDownPeer() const {
    return std::ranges::any_of(region.peers, [this](const store::Peer& peer) {
      return disconnected.contains(peer.store);
    });
  }
  bool HasOfflinePeer() const {
    return std::ranges::any_of(region.peers, [this](const store::Peer& peer) {
      return state.StateOf(peer.store) == placement::StoreState::kDecommissioning;
    });
  }

  const store::Region& region;
  std::uint64_t bytes = 0;
  const placement::State& state;
  const std::map<StoreId, Duration>& disconnected;
  std::uint64_t replicas = 0;      // The voters that its rules ask for.
  std::uint64_t region_bytes = 0;  // The setting. If it is zero, regions have no target size.
  std::optional<std::uint64_t> merge_mib = {};  // See schedule::ScheduleLimits.
};

struct RegionCheck {
  std::string_view name;
  bool (*matches)(const CheckedRegion& region);
};

constexpr RegionCheck kRegionChecks[] = {
    {"miss-peer", [](const CheckedRegion& r) { return r.Voters() < r.replicas; }},
    {"extra-peer", [](const CheckedRegion& r) { return r.Voters() > r.replicas; }},
    {"learner-peer", [](const CheckedRegion& r) { return r.Count(store::PeerRole::kLearner) > 0; }},
    {"down-peer", [](const CheckedRegion& r) { return r.HasDownPeer(); }},
    {"offline-peer", [](const CheckedRegion& r) { return r.HasOfflinePeer(); }},
    // PD calls a region of up to 1 MiB empty.
    {"empty-region", [](const CheckedRegion& r) { return PdMib(r.bytes) <= 1; }},
    {"oversized-region",
     [](const CheckedRegion& r) { return r.region_bytes > 0 && r.bytes > r.region_bytes / 2 * 3; }},
    {"undersized-region",
     [](const CheckedRegion& r) {
       return r.merge_mib ? (r.bytes >> 20) < *r.merge_mib : r.bytes < r.region_bytes / 5;
     }},
};

HttpResponse RunRegionCheck(StoreCaller& stores, const RegionCheck& check,
                            std::uint64_t region_bytes) {
  const placement::Placement& placement = stores.placement();
  const std::shared_ptr<const placement::State> state = placement.View();
  const std::map<StoreId, Duration> disconnected = FindDisconnectedStores(stores.node());
  const auto rules = PoliciesOf(*state, placement.replicas());
  std::vector<placement::Route> routes = placement.regions().ScanRoutes("", "", 0);
  const auto limits =
      schedule::ScheduleLimits::Of(*state, stores.node().cluster_clock().WallMillis());
  std::erase_if(routes, [&](const placement::Route& route) {
    return !check.matches({.region = route.region,
                           .bytes = placement.regions().BytesOf(route.region.id),
                           .state = *state,
                           .disconnected = disconnected,
                           .replicas = node::WantedVoters(*rules, route.region.start_key),
                           .region_bytes = region_bytes,
                           .merge_mib = limits.merge_mib});
  });
  return {.body = PdRegions(CollectRegionStatistics(stores, std::move(routes)))};
}

HttpResponse ListPendingRegions(StoreCaller& stores, const HttpRequest& /*request*/) {
  return {.body = PdRegions(CollectRegionsWithPendingPeers(stores))};
}

// Counts the regions by their size in MiB, or by their keys. The request gives the buckets' width.
Result<HttpResponse> GetRegionHistogram(bool by_keys, StoreCaller& stores,
                                        const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::uint64_t width,
      ParseUnsignedParam("bound", request.Param("bound").value_or(by_keys ? "10000" : "10")));
  if (width == 0) return HttpMessage(400, "bound must be positive");
  std::map<std::uint64_t, std::uint64_t> counts;
  for (const RegionStatistics& region :
       CollectRegionStatistics(stores, stores.placement().regions().ScanRoutes("", "", 0),
                               by_keys ? KeyCounts::kWanted : KeyCounts::kSkipped)) {
    if (!by_keys) ++counts[PdMib(region.bytes) / width];
    if (by_keys && region.keys) ++counts[*region.keys / width];
  }
  nlohmann::ordered_json buckets = nlohmann::ordered_json::array();
  for (const auto& [index, count] : counts) {
    buckets.push_back(
        {{"start", index * width}, {"end", (index + 1) * width - 1}, {"count", count}});
  }
  return HttpResponse{.body = DumpJson(buckets)};
}

// Lists the key ranges for which this node knows no region.
HttpResponse ListRangeHoles(StoreCaller& stores, const HttpRequest& /*request*/) {
  const std::vector<placement::Route> routes = stores.placement().regions().ScanRoutes("", "", 0);
  nlohmann::json holes = nlohmann::json::array();
  for (const KeyRange& gap : FindRouteGaps(routes, KeyRange())) {
    holes.push_back(nlohmann::json::array({PdKey(gap.lower), PdKey(gap.upper)}));
  }
  return {.body = DumpJson(holes)};
}

}  // namespace

void AddPdRegionCheckRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  const auto add = [&](std::string_view name, auto serve) {
    api.GetRegions("regions/check/" + std::string(name), WithStores(stores, std::move(serve)));
  };
  for (const RegionCheck& check : kRegionChecks) {
    add(check.name, [check, options = api.options()](StoreCaller& caller, const HttpRequest&) {
      return RunRegionCheck(caller, check, RegionBytesOf(options));
    });
  }
  add("pending-peer", ListPendingRegions);
  api.GetBlocking("regions/check/hist-size",
                  WithStores(stores, std::bind_front(GetRegionHistogram, /*by_keys=*/false)));
  api.GetBlocking("regions/check/hist-keys",
                  WithStores(stores, std::bind_front(GetRegionHistogram, /*by_keys=*/true)));
  api.Get("regions/range-holes", WithStores(stores, ListRangeHoles));
}

}  // namespace rutile::rpc
