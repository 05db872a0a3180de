#include "client/routing/region_cache.h"

#include <iterator>
#include <utility>

#include "proto/metapb.pb.h"

namespace rutile::client {
namespace {

template <class Routes>
auto FindContaining(Routes& routes, std::string_view key) {
  auto it = routes.upper_bound(key);
  if (it == routes.begin()) return routes.end();
  --it;
  return it->second.Contains(key) ? it : routes.end();
}

// Compares the epochs of two overlapping routes.
bool IsOlder(const Route& route, const Route& other) {
  if (route.version != other.version) return route.version < other.version;
  return route.region == other.region && route.conf_version < other.conf_version;
}

void KeepLeader(const Route& cached, Route* route) {
  const PeerId leader = cached.peers[cached.target].id;
  for (std::size_t i = 0; i < route->peers.size(); ++i) {
    if (route->peers[i].id == leader) route->target = i;
  }
}

}  // namespace

Route ToRoute(const metapb::Region& region, std::uint64_t leader) {
  Route route{.region = RegionId(region.id()),
              .start_key = region.start_key(),
              .end_key = region.end_key(),
              .conf_version = region.region_epoch().conf_ver(),
              .version = region.region_epoch().version(),
              .has_leader = leader != 0};
  for (const metapb::Peer& peer : region.peers()) {
    if (peer.id() == leader) route.target = route.peers.size();
    route.peers.push_back({.id = PeerId(peer.id()), .store = StoreId(peer.store_id())});
  }
  return route;
}

std::optional<Route> RegionCache::Find(std::string_view key) const {
  MutexLock lock(mutex_);
  const auto it = FindContaining(by_start_, key);
  if (it == by_start_.end()) return std::nullopt;
  return it->second;
}

std::optional<Route> RegionCache::FindByEndKey(std::string_view key) const {
  MutexLock lock(mutex_);
  auto it = by_start_.lower_bound(key);
  if (it == by_start_.begin()) return std::nullopt;
  const Route& route = (--it)->second;
  if (!route.end_key.empty() && key > route.end_key) return std::nullopt;
  return route;
}

bool RegionCache::Put(Route route) {
  MutexLock lock(mutex_);
  auto first = by_start_.upper_bound(route.start_key);
  if (first != by_start_.begin() && std::prev(first)->second.Contains(route.start_key)) --first;
  auto last = first;
  for (; last != by_start_.end() && (route.end_key.empty() || last->first < route.end_key);
       ++last) {
    if (IsOlder(route, last->second)) return false;
    if (!route.has_leader && last->second.region == route.region) KeepLeader(last->second, &route);
  }
  by_start_.erase(first, last);
  std::string start = route.start_key;
  by_start_.insert_or_assign(std::move(start), std::move(route));
  return true;
}

void RegionCache::Invalidate(const Route& used) {
  MutexLock lock(mutex_);
  by_start_.erase(used.start_key);
}

void RegionCache::InvalidateIfUnchanged(const Route& used) {
  MutexLock lock(mutex_);
  const auto it = by_start_.find(used.start_key);
  if (it == by_start_.end()) return;
  const Route& now = it->second;
  const bool is_same = now.region == used.region && now.version == used.version &&
                       now.conf_version == used.conf_version;
  if (is_same) by_start_.erase(it);
}

void RegionCache::SwitchPeer(const Route& used, std::optional<PeerId> leader) {
  MutexLock lock(mutex_);
  const auto it = by_start_.find(used.start_key);
  if (it == by_start_.end()) return;
  Route& route = it->second;
  for (std::size_t i = 0; leader && i < route.peers.size(); ++i) {
    if (route.peers[i].id != *leader) continue;
    route.target = i;
    route.failed_peers = 0;
    return;
  }
  const PeerId failed = used.peers[used.target].id;
  if (route.peers[route.target].id != failed) return;
  if (++route.failed_peers == route.peers.size()) {
    by_start_.erase(it);
    return;
  }
  route.target = (route.target + 1) % route.peers.size();
}

std::optional<std::string> RegionCache::AddressOf(StoreId store) const {
  MutexLock lock(mutex_);
  const auto it = addresses_.find(store);
  if (it == addresses_.end()) return std::nullopt;
  return it->second;
}

void RegionCache::SetAddress(StoreId store, std::string address) {
  MutexLock lock(mutex_);
  addresses_[store] = std::move(address);
}

void RegionCache::InvalidateAddress(StoreId store) {
  MutexLock lock(mutex_);
  addresses_.erase(store);
}

}  // namespace rutile::client
