#include "placement/cluster/route_table.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace rutile::placement {
namespace {

bool Overlap(const store::Region& a, const store::Region& b) {
  return (a.end_key.empty() || b.start_key < a.end_key) &&
         (b.end_key.empty() || a.start_key < b.end_key);
}

// Returns whether `a` is more recent than `b`. REQUIRES: their key ranges overlap.
bool IsNewer(const Route& a, const Route& b) {
  if (a.region.epoch.version != b.region.epoch.version) {
    return a.region.epoch.version > b.region.epoch.version;
  }
  if (a.region.id != b.region.id) return false;
  if (a.region.epoch.conf_version != b.region.epoch.conf_version) {
    return a.region.epoch.conf_version > b.region.epoch.conf_version;
  }
  return a.term > b.term;
}

}  // namespace

void RouteTable::Insert(Route route) {
  starts_.emplace(route.region.id, route.region.start_key);
  std::string start = route.region.start_key;
  by_start_.insert_or_assign(std::move(start), std::move(route));
}

void RouteTable::Erase(Routes::iterator route) {
  starts_.erase({route->second.region.id, route->first});
  by_start_.erase(route);
}

bool RouteTable::Update(Route route) {
  const store::Region& region = route.region;
  auto first = by_start_.upper_bound(region.start_key);
  if (first != by_start_.begin()) --first;
  std::vector<Routes::iterator> replaced;
  for (auto it = first; it != by_start_.end(); ++it) {
    if (!Overlap(it->second.region, region)) {
      if (it->first >= region.start_key) break;
      continue;
    }
    if (!IsNewer(route, it->second)) {
      const Route& known = it->second;
      const bool is_same = known.region.id == region.id && known.region.epoch == region.epoch &&
                           known.term == route.term;
      if (is_same) it->second.at = std::max(known.at, route.at);
      return false;
    }
    replaced.push_back(it);
  }
  std::vector<Route> remainders;
  route.split_at = route.at;
  for (const auto it : replaced) {
    const store::Region& old = it->second.region;
    const bool is_unsplit = old.epoch.version == region.epoch.version || old.merges < region.merges;
    if (old.id == region.id && is_unsplit) route.split_at = it->second.split_at;
    if (old.start_key < region.start_key) {
      remainders.push_back(it->second);
      remainders.back().region.end_key = region.start_key;
    }
    if (!region.end_key.empty() && (old.end_key.empty() || region.end_key < old.end_key)) {
      remainders.push_back(it->second);
      remainders.back().region.start_key = region.end_key;
    }
    Erase(it);
  }
  for (Route& remainder : remainders) {
    remainder.is_trimmed = true;
    Insert(std::move(remainder));
  }
  Insert(std::move(route));
  return true;
}

std::optional<Route> RouteTable::Find(std::string_view key) const {
  auto it = by_start_.upper_bound(key);
  if (it == by_start_.begin()) return std::nullopt;
  --it;
  if (!it->second.region.Contains(key)) return std::nullopt;
  return it->second;
}

std::optional<Route> RouteTable::FindBefore(std::string_view key) const {
  auto it = by_start_.upper_bound(key);
  if (it == by_start_.begin()) return std::nullopt;
  const auto holder = std::prev(it);
  if (holder == by_start_.begin() || !holder->second.region.Contains(key)) return std::nullopt;
  // The table has gaps while regions have not reported. A reverse scan that continued in a region
  // beyond a gap would silently skip keys.
  const Route& before = std::prev(holder)->second;
  if (before.region.end_key != holder->first) return std::nullopt;
  return before;
}

std::optional<Route> RouteTable::Find(RegionId region) const {
  std::optional<Route> newest;
  for (auto start = starts_.lower_bound({region, ""});
       start != starts_.end() && start->first == region; ++start) {
    const Route& route = by_start_.find(start->second)->second;
    if (!newest || newest->region.epoch.version < route.region.epoch.version) newest = route;
  }
  return newest;
}

std::vector<Route> RouteTable::Scan(std::string_view start, std::string_view end,
                                    std::size_t limit) const {
  std::vector<Route> routes;
  auto it = by_start_.upper_bound(start);
  if (it != by_start_.begin() && std::prev(it)->second.region.Contains(start)) --it;
  for (; it != by_start_.end(); ++it) {
    if (limit != 0 && routes.size() == limit) break;
    if (!end.empty() && it->first >= end) break;
    routes.push_back(it->second);
  }
  return routes;
}

}  // namespace rutile::placement
