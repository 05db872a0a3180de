#include "placement/cluster/region_directory.h"

#include <iterator>
#include <utility>

#include "placement/cluster/store_heartbeat.h"

namespace rutile::placement {
namespace {

// Two regions below this load together have less than half the load at which a region is split.
constexpr std::uint64_t kTooHotToMerge = kRequestsPerCpu / 8;

std::uint32_t NumberOf(const RegionNumbers& numbers, RegionId region) {
  const auto found = numbers.find(region);
  return found == numbers.end() ? 0 : found->second;
}

}  // namespace

void RegionDirectory::UpdateRoutes(std::vector<Route> routes) {
  MutexLock lock(mutex_);
  for (Route& route : routes) routes_.Update(std::move(route));
}

void RegionDirectory::UpdateStats(const RegionStats& stats, Instant now) {
  const bool is_mib = stats.kind == RegionStats::Kind::kSizeMib;
  const bool is_size = is_mib || stats.kind == RegionStats::Kind::kSizeKib;
  MutexLock lock(mutex_);
  RegionNumbers& numbers = is_size ? sizes_kib_ : loads_;
  for (const auto& [region, reported] : stats.values) {
    const std::uint64_t value = is_mib ? reported << 10 : reported;
    if (stats.kind == RegionStats::Kind::kLoad && value >= kTooHotToMerge) hot_.Record(region, now);
    if (stats.kind == RegionStats::Kind::kScatter) {
      to_scatter_.Record(region, now);
    } else if (value == 0) {
      numbers.erase(region);
    } else {
      numbers[region] = static_cast<std::uint32_t>(value);
    }
  }
  Prune(numbers);
}

void RegionDirectory::Prune(RegionNumbers& numbers) {
  constexpr std::size_t kSlack = 1000;
  if (numbers.size() <= 2 * routes_.size() + kSlack) return;
  for (auto it = numbers.begin(); it != numbers.end();) {
    it = routes_.Find(it->first) ? std::next(it) : numbers.erase(it);
  }
}

void RegionDirectory::Expire(Instant now) {
  MutexLock lock(mutex_);
  hot_.Expire(now);
  to_scatter_.Expire(now);
}

std::optional<Route> RegionDirectory::FindRoute(std::string_view key) const {
  MutexLock lock(mutex_);
  return routes_.Find(key);
}

std::optional<Route> RegionDirectory::FindRouteBefore(std::string_view key) const {
  MutexLock lock(mutex_);
  return routes_.FindBefore(key);
}

std::optional<Route> RegionDirectory::FindRoute(RegionId region) const {
  MutexLock lock(mutex_);
  return routes_.Find(region);
}

std::vector<Route> RegionDirectory::ScanRoutes(std::string_view start, std::string_view end,
                                               std::size_t limit) const {
  MutexLock lock(mutex_);
  return routes_.Scan(start, end, limit);
}

std::uint64_t RegionDirectory::BytesOf(RegionId region) const {
  MutexLock lock(mutex_);
  return std::uint64_t{NumberOf(sizes_kib_, region)} << 10;
}

std::uint32_t RegionDirectory::SizeOf(RegionId region) const {
  return static_cast<std::uint32_t>(BytesOf(region) >> 20);
}

std::uint32_t RegionDirectory::LoadOf(RegionId region) const {
  MutexLock lock(mutex_);
  return NumberOf(loads_, region);
}

std::set<RegionId> RegionDirectory::ToScatter() const {
  MutexLock lock(mutex_);
  return to_scatter_.All();
}

std::set<RegionId> RegionDirectory::RecentlyHot() const {
  MutexLock lock(mutex_);
  return hot_.All();
}

}  // namespace rutile::placement
