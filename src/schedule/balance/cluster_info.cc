#include "schedule/balance/cluster_info.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "placement/rules/policy_map.h"

namespace rutile::schedule {
namespace {

using placement::Route;
using placement::StoreState;

ClusterView::Store::State StateOf(const placement::StoreStatus& store, bool is_down) {
  using State = ClusterView::Store::State;
  if (is_down || store.state == StoreState::kTombstone) return State::kDown;
  if (store.state == StoreState::kDecommissioning) return State::kDecommissioning;
  return store.state == StoreState::kDraining || store.heartbeat.is_stopping ? State::kDraining
                                                                             : State::kUp;
}

void AddStores(Duration max_down_time, Duration unreported_age, ClusterInfo* cluster) {
  for (const placement::StoreStatus& status : cluster->stores) {
    const Duration age = status.heartbeat_age.value_or(unreported_age);
    cluster->store_indexes[status.info.id] =
        static_cast<ClusterView::StoreIndex>(cluster->view.stores.size());
    const bool has_unhealthy_disk = status.heartbeat.disk != store::DiskCondition::kHealthy;
    cluster->view.stores.push_back({.state = StateOf(status, age > max_down_time),
                                    .is_disconnected = age > kDisconnectedAfter,
                                    .is_slow = status.heartbeat.is_slow,
                                    .was_slow = status.heartbeat.was_slow,
                                    .has_unhealthy_disk = has_unhealthy_disk,
                                    .labels = status.labels,
                                    .capacity_mib = status.heartbeat.free_mib,
                                    .free_mib = status.heartbeat.free_mib});
    ClusterView::Store& added = cluster->view.stores.back();
    const placement::PdSettings::Store settings = cluster->settings.StoreOf(status.info.id);
    added.leader_weight = settings.leader_weight;
    added.region_weight = settings.region_weight;
    if (added.state != ClusterView::Store::State::kDown && HasFailedDisk(status, max_down_time)) {
      added.state = ClusterView::Store::State::kDecommissioning;
    }
  }
}

// Converts a request rate to the approximate CPU time that it takes, in milliseconds per second.
std::uint16_t ToCpuMillis(std::uint32_t requests_per_second) {
  constexpr std::uint32_t kRequestsPerCpuMilli = placement::kRequestsPerCpu / 1000;
  return static_cast<std::uint16_t>(
      std::min<std::uint32_t>(requests_per_second / kRequestsPerCpuMilli, UINT16_MAX));
}

void SumStoreTotals(const placement::Placement& placement, ClusterInfo* cluster) {
  cluster->totals.resize(cluster->stores.size());
  for (std::size_t i = 0; i < cluster->regions.size(); ++i) {
    const ClusterView::Region& region = cluster->view.regions[i];
    const std::uint64_t bytes = placement.regions().BytesOf(cluster->regions[i].region.id);
    for (const ClusterView::StoreIndex store : region.replicas()) {
      cluster->view.stores[store].capacity_mib += region.size_mib;
      ++cluster->totals[store].regions;
      cluster->totals[store].bytes += bytes;
      cluster->totals[store].mib += region.size_mib;
    }
    if (region.count == 0 || !cluster->regions[i].leader) continue;
    ClusterInfo::StoreTotals& leader_totals = cluster->totals[region.leader_store()];
    ++leader_totals.leaders;
    leader_totals.led_bytes += bytes;
  }
}

}  // namespace

ClusterView::Region ClusterInfo::ViewOf(const Route& route) const {
  const placement::PolicyMap::Range* const range = &rules->Find(route.region.start_key);
  ClusterView::Region region{
      .spans_rules = range != &rules->ranges.back() && route.region.Contains(range[1].start_key),
      .policy = range->policy};
  region.is_changing = route.region.joint || route.region.pending_merge || !route.leader ||
                       route.region.FindPeer(route.leader->id) == nullptr;
  std::vector<store::Peer> peers = route.region.peers;
  // Voters come first. Learners on stores that are up come last, because they matter least if the
  // array has no space for all peers.
  std::ranges::stable_sort(peers, {}, [&](const store::Peer& peer) {
    if (peer.role == store::PeerRole::kVoter) return 0;
    const auto index = store_indexes.find(peer.store);
    const bool stays = index != store_indexes.end() &&
                       view.stores[index->second].state == ClusterView::Store::State::kUp;
    return stays ? 2 : 1;
  });
  for (const store::Peer& peer : peers) {
    const bool votes = peer.role == store::PeerRole::kVoter;
    const auto index = store_indexes.find(peer.store);
    const bool is_full = region.count == region.stores.size();
    if (index == store_indexes.end() || (is_full && votes)) {
      region.is_changing = true;  // The view cannot represent this region, so the planner skips it.
      break;
    }
    if (is_full) break;
    if (route.leader && peer.id == route.leader->id) region.leader = region.count;
    region.stores[region.count++] = index->second;
    if (votes) ++region.voters;
  }
  return region;
}

bool HasFailedDisk(const placement::StoreStatus& store, Duration max_down_time) {
  return IsBlocked(store.heartbeat.disk) &&
         store.heartbeat.disk_blocked_seconds >
             static_cast<std::uint64_t>(max_down_time / Seconds(1));
}

ClusterInfo BuildClusterInfo(const placement::Placement& placement, Duration max_down_time,
                             Duration unreported_age) {
  return BuildClusterInfo(placement, max_down_time, unreported_age,
                          placement.regions().ScanRoutes("", "", 0));
}

ClusterInfo BuildClusterInfo(const placement::Placement& placement, Duration max_down_time,
                             Duration unreported_age, std::vector<Route> regions) {
  const std::shared_ptr<const placement::State> state = placement.View();
  ClusterInfo cluster{.view = {.voters = placement.replicas()},
                      .stores = placement.Stores(/*with_tombstones=*/true),
                      .regions = std::move(regions),
                      .rules = PoliciesOf(*state, placement.replicas()),
                      .settings = placement::PdSettings::Of(*state->settings),
                      .max_down_time = max_down_time};
  cluster.view.policies = cluster.rules->policies;
  cluster.view.rules_own_learners = state->etcd.Find(kRulesOwnLearnersKey) != nullptr;
  // A tombstone store stays in the view while regions still have peers on it, as after a forced
  // removal.
  std::set<StoreId> used;
  for (const Route& route : cluster.regions) {
    for (const store::Peer& peer : route.region.peers) used.insert(peer.store);
  }
  std::erase_if(cluster.stores, [&](const placement::StoreStatus& store) {
    return store.state == StoreState::kTombstone && !used.contains(store.info.id);
  });
  AddStores(max_down_time, unreported_age, &cluster);
  std::optional<std::string> end = "";  // The end key of the previous region; nullopt after a gap.
  for (const Route& route : cluster.regions) {
    if (end != route.region.start_key) end.reset();
    if (end) end = route.region.end_key;
    const auto move = state->moves.find(route.region.id);
    if (move != state->moves.end()) {
      const auto index = [&](StoreId store) {
        const auto found = cluster.store_indexes.find(store);
        return found == cluster.store_indexes.end() ? ClusterView::kNoStore : found->second;
      };
      cluster.in_progress.push_back(
          {.kind = move->second.kind,
           .region = static_cast<std::uint32_t>(cluster.view.regions.size()),
           .from = index(move->second.from),
           .to = index(move->second.to)});
    }
    ClusterView::Region& region = cluster.view.regions.emplace_back(cluster.ViewOf(route));
    region.size_mib = placement.regions().SizeOf(route.region.id);
    region.load = ToCpuMillis(placement.regions().LoadOf(route.region.id));
  }
  cluster.has_all_keys = end == "" && !cluster.regions.empty();
  SumStoreTotals(placement, &cluster);
  return cluster;
}

}  // namespace rutile::schedule
