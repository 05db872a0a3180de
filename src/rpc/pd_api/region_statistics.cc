#include "rpc/pd_api/region_statistics.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "rpc/pd_api/statistics_calls.h"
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

// Returns how long each disconnected store has sent no heartbeat. For a store that has never
// reported to this node, that is at least the node's uptime.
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

}  // namespace

std::vector<RegionStatistics> CollectRegionStatistics(StoreCaller& stores,
                                                      std::vector<placement::Route> routes) {
  const std::set<StoreId> available = stores.StoresWithStatistics();
  std::map<StoreId, RegionStatisticsRequest> requests;
  for (const placement::Route& route : routes) {
    const std::uint64_t id = route.region.id.value();
    for (const store::Peer& peer : route.region.peers) {
      if (available.contains(peer.store)) requests[peer.store].add_traffic_of(id);
    }
    if (const auto store = ChooseKeyCounter(route, available)) requests[*store].add_keys_of(id);
  }
  const auto responses =
      stores.Call(kGetRegionsCall, requests, kStatisticsTimeout, LocalRegionStatistics);

  const std::map<StoreId, Duration> disconnected = FindDisconnectedStores(stores.node());
  std::vector<RegionStatistics> regions;
  regions.reserve(routes.size());
  for (placement::Route& route : routes) {
    const std::uint64_t bytes = stores.placement().regions().BytesOf(route.region.id);
    regions.push_back({.route = std::move(route), .bytes = bytes});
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

}  // namespace rutile::rpc
