#include "api/pd_http/region_statistics.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "api/pd_http/statistics_calls.h"
#include "schedule/balance/cluster_info.h"

namespace rutile::rpc {
namespace {

store::Flow FlowOf(const RegionFlow& flow) {
  return {.bytes = flow.bytes(), .keys = flow.keys(), .requests = flow.requests()};
}

// Chooses the store that counts a region's keys: the leader's, or else that of any voter.
std::optional<StoreId> ChooseKeyCounter(const placement::Route& route,
                                        const std::set<StoreId>& available) {
  if (route.leader && available.contains(route.leader->store)) return route.leader->store;
  for (const store::Peer& peer : route.region.peers) {
    if (peer.role != store::PeerRole::kLearner && available.contains(peer.store)) return peer.store;
  }
  return std::nullopt;
}

void AddResponse(StoreId store, const RegionStatisticsResponse& response,
                 RegionStatistics* region) {
  const std::uint64_t id = region->route.region.id.value();
  if (const auto keys = response.keys().find(id); keys != response.keys().end()) {
    region->keys = keys->second;
  }
  store::Traffic& traffic = region->traffic[store];
  if (const auto found = response.traffic().find(id); found != response.traffic().end()) {
    traffic = {.read = FlowOf(found->second.read()), .written = FlowOf(found->second.written())};
  }
}

}  // namespace

std::map<StoreId, Duration> FindDisconnectedStores(node::Node& node) {
  const std::uint64_t started_ms = node.placement().heartbeats().process_info().started_ms;
  const std::uint64_t now_ms = std::max(node.cluster_clock().WallMillis(), started_ms);
  const Duration uptime =
      Milliseconds(started_ms == 0 ? 0 : static_cast<std::int64_t>(now_ms - started_ms));
  std::map<StoreId, Duration> ages;
  for (const placement::StoreStatus& store : node.placement().Stores(/*with_tombstones=*/true)) {
    const Duration age = store.heartbeat_age.value_or(uptime);
    if (age > schedule::kDisconnectedAfter) ages[store.info.id] = age;
  }
  return ages;
}

std::vector<RegionStatistics> CollectRegionStatistics(StoreCaller& stores,
                                                      std::vector<placement::Route> routes,
                                                      KeyCounts keys) {
  const std::set<StoreId> available = stores.StoresWithStatistics();
  std::map<StoreId, RegionStatisticsRequest> requests;
  for (const placement::Route& route : routes) {
    const std::uint64_t id = route.region.id.value();
    for (const store::Peer& peer : route.region.peers) {
      if (available.contains(peer.store)) requests[peer.store].add_traffic_of(id);
    }
    if (keys == KeyCounts::kSkipped) continue;
    if (const auto store = ChooseKeyCounter(route, available)) requests[*store].add_keys_of(id);
  }
  const auto responses =
      stores.Call(kGetRegionsCall, requests, kStatisticsTimeout, LocalRegionStatistics);

  const std::map<StoreId, Duration> disconnected = FindDisconnectedStores(stores.node());
  std::vector<RegionStatistics> regions;
  regions.reserve(routes.size());
  for (placement::Route& route : routes) {
    const std::uint64_t bytes = stores.placement().regions().BytesOf(route.region.id);
    const std::uint64_t load = stores.placement().regions().LoadOf(route.region.id);
    regions.push_back({.route = std::move(route), .bytes = bytes, .load = load});
    RegionStatistics& region = regions.back();
    for (const store::Peer& peer : region.route.region.peers) {
      const auto response = responses.find(peer.store);
      if (response != responses.end()) AddResponse(peer.store, response->second, &region);
      const auto down = disconnected.find(peer.store);
      if (down != disconnected.end()) region.down_for.insert(*down);
    }
  }
  return regions;
}

std::vector<RegionStatistics> CollectRegionsWithPendingPeers(StoreCaller& stores) {
  std::map<StoreId, RegionStatisticsRequest> requests;
  for (const StoreId id : stores.StoresWithStatistics()) requests[id].set_wants_pending_peers(true);
  std::set<std::uint64_t> pending;
  for (const auto& [id, response] :
       stores.Call(kGetRegionsCall, requests, kStatisticsTimeout, LocalRegionStatistics)) {
    pending.insert(response.pending_peers().begin(), response.pending_peers().end());
  }
  const auto is_pending = [&](const store::Peer& peer) {
    return pending.contains(peer.id.value());
  };
  std::vector<placement::Route> routes = stores.placement().regions().ScanRoutes("", "", 0);
  std::erase_if(routes, [&](const placement::Route& route) {
    return std::ranges::none_of(route.region.peers, is_pending);
  });
  std::vector<RegionStatistics> regions = CollectRegionStatistics(stores, std::move(routes));
  for (RegionStatistics& region : regions) {
    std::ranges::copy_if(region.route.region.peers, std::back_inserter(region.pending_peers),
                         is_pending);
  }
  return regions;
}

}  // namespace rutile::rpc
