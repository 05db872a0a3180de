#include "schedule/balance/cluster_info.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace rutile::schedule {
namespace {

using placement::Route;
using placement::StoreState;

Picture::Store::State StateOf(const placement::StoreStatus& store, bool is_dead) {
  using State = Picture::Store::State;
  if (is_dead || store.state == StoreState::kGone) return State::kDead;
  if (store.state == StoreState::kLeaving) return State::kLeaving;
  return store.state == StoreState::kDraining || store.news.is_stopping ? State::kDraining
                                                                        : State::kUp;
}

void DrawStores(Duration dead_after, Duration at_least, DrawnCluster* drawn) {
  std::map<std::string, std::uint16_t> zones;
  for (const placement::StoreStatus& status : drawn->stores) {
    const Duration silent = status.silent_for.value_or(at_least);
    const auto zone = zones.try_emplace(status.news.zone, static_cast<std::uint16_t>(zones.size()));
    drawn->places[status.info.id] = static_cast<Picture::StoreIndex>(drawn->picture.stores.size());
    const bool has_unhealthy_disk = status.news.disk != store::DiskCondition::kHealthy;
    drawn->picture.stores.push_back({.state = StateOf(status, silent > dead_after),
                                     .is_silent = silent > kSilence,
                                     .is_slow = status.news.is_slow,
                                     .has_unhealthy_disk = has_unhealthy_disk,
                                     .zone = zone.first->second,
                                     .capacity_mib = status.news.free_mib,
                                     .free_mib = status.news.free_mib});
    Picture::Store& added = drawn->picture.stores.back();
    if (added.state != Picture::Store::State::kDead && HasFailedDisk(status, dead_after)) {
      added.state = Picture::Store::State::kLeaving;
    }
    if (status.news.zone.empty() && silent <= dead_after) drawn->picture.has_zones = false;
  }
}

// Milliseconds of a processor: a request takes about as long as this.
std::uint16_t WorkOf(std::uint32_t requests_a_second) {
  constexpr std::uint32_t kRequestsAMillisecond = placement::kRequestsAProcessor / 1000;
  return static_cast<std::uint16_t>(
      std::min<std::uint32_t>(requests_a_second / kRequestsAMillisecond, UINT16_MAX));
}

Picture::Region DrawRegion(const Route& route, std::uint32_t size_mib, std::uint32_t requests,
                           DrawnCluster* drawn) {
  Picture::Region region{.size_mib = size_mib, .load = WorkOf(requests)};
  region.is_changing = route.region.joint || route.region.frozen || !route.leader ||
                       route.region.FindPeer(route.leader->id) == nullptr;
  std::vector<store::Peer> peers = route.region.peers;
  // Voters come first. Learners on nodes that stay matter least: there may be too many of them.
  std::ranges::stable_sort(peers, {}, [&](const store::Peer& peer) {
    if (peer.role == store::PeerRole::kVoter) return 0;
    const auto place = drawn->places.find(peer.store);
    const bool stays = place != drawn->places.end() &&
                       drawn->picture.stores[place->second].state == Picture::Store::State::kUp;
    return stays ? 2 : 1;
  });
  for (const store::Peer& peer : peers) {
    const bool votes = peer.role == store::PeerRole::kVoter;
    const auto place = drawn->places.find(peer.store);
    const bool is_full = region.count == region.stores.size();
    if (place == drawn->places.end() || (is_full && votes)) {
      region.is_changing = true;  // Of a store that nobody knows: it is not understood.
      break;
    }
    if (is_full) break;
    if (route.leader && peer.id == route.leader->id) region.leader = region.count;
    region.stores[region.count++] = place->second;
    if (votes) ++region.voters;
    drawn->picture.stores[place->second].capacity_mib += region.size_mib;
  }
  return region;
}

void CountShares(const placement::Placement& placement, DrawnCluster* drawn) {
  drawn->shares.resize(drawn->stores.size());
  for (std::size_t i = 0; i < drawn->regions.size(); ++i) {
    const Picture::Region& region = drawn->picture.regions[i];
    const std::uint64_t bytes = placement.regions().BytesOf(drawn->regions[i].region.id);
    for (const Picture::StoreIndex store : region.replicas()) {
      ++drawn->shares[store].regions;
      drawn->shares[store].bytes += bytes;
      drawn->shares[store].mib += region.size_mib;
    }
    if (region.count == 0 || !drawn->regions[i].leader) continue;
    DrawnCluster::Share& leading = drawn->shares[region.leading()];
    ++leading.leaders;
    leading.led_mib += region.size_mib;
  }
}

}  // namespace

bool HasFailedDisk(const placement::StoreStatus& store, Duration dead_after) {
  return IsBlocked(store.news.disk) &&
         store.news.disk_blocked_seconds > static_cast<std::uint64_t>(dead_after / Seconds(1));
}

DrawnCluster DrawCluster(const placement::Placement& placement, Duration dead_after,
                         Duration at_least) {
  const std::shared_ptr<const placement::State> state = placement.View();
  DrawnCluster drawn{.picture = {.voters = placement.replicas()},
                     .stores = placement.Stores(/*with_gone=*/true),
                     .regions = placement.regions().ScanRoutes("", "", 0)};
  // Regions may still count on one that was lost with all that it had.
  std::set<StoreId> used;
  for (const Route& route : drawn.regions) {
    for (const store::Peer& peer : route.region.peers) used.insert(peer.store);
  }
  std::erase_if(drawn.stores, [&](const placement::StoreStatus& store) {
    return store.state == StoreState::kGone && !used.contains(store.info.id);
  });
  DrawStores(dead_after, at_least, &drawn);
  std::optional<std::string> end = "";  // Of the last one; nothing: there is a gap.
  for (const Route& route : drawn.regions) {
    if (end != route.region.start_key) end.reset();
    if (end) end = route.region.end_key;
    const auto move = state->moves.find(route.region.id);
    if (move != state->moves.end()) {
      const auto place = [&](StoreId store) {
        const auto found = drawn.places.find(store);
        return found == drawn.places.end() ? Picture::kNoStore : found->second;
      };
      drawn.under_way.push_back({.kind = move->second.kind,
                                 .region = static_cast<std::uint32_t>(drawn.picture.regions.size()),
                                 .from = place(move->second.from),
                                 .to = place(move->second.to)});
    }
    const std::uint32_t size_mib = placement.regions().SizeOf(route.region.id);
    drawn.picture.regions.push_back(
        DrawRegion(route, size_mib, placement.regions().LoadOf(route.region.id), &drawn));
  }
  drawn.has_all_keys = end == "" && !drawn.regions.empty();
  CountShares(placement, &drawn);
  return drawn;
}

}  // namespace rutile::schedule
