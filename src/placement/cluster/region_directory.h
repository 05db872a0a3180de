#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "placement/cluster/recent_regions.h"
#include "placement/cluster/region_report.h"
#include "placement/cluster/route_table.h"

namespace rutile::placement {

// Holds this node's view of the cluster's regions: their routes, sizes and loads.
//
// It is built from the heartbeats of the regions' leaders and is not persisted. Its answers may be
// stale, which costs a client a retry, because stores check the epoch of every request.
//
// Thread-safe.
class RegionDirectory {
 public:
  // Adds the routes that are not older than what is known.
  void UpdateRoutes(std::vector<Route> routes);
  void UpdateStats(const RegionStats& stats, Instant now);
  // Drops the expired entries of ToScatter() and RecentlyHot().
  void Expire(Instant now);

  // These are the lookups of RouteTable.
  std::optional<Route> FindRoute(std::string_view key) const;
  std::optional<Route> FindRouteBefore(std::string_view key) const;
  std::optional<Route> FindRoute(RegionId region) const;
  std::vector<Route> ScanRoutes(std::string_view start, std::string_view end,
                                std::size_t limit) const;

  // These return the last reported size in bytes, the size in whole MiB, and the requests per
  // second. They return zero for an unknown region.
  std::uint64_t BytesOf(RegionId region) const;
  std::uint32_t SizeOf(RegionId region) const;
  std::uint32_t LoadOf(RegionId region) const;

  // Returns the regions for which a scatter was requested in the last two minutes.
  std::set<RegionId> ToScatter() const;
  // Returns the regions that were too hot to merge at some time in the last half hour.
  std::set<RegionId> RecentlyHot() const;

 private:
  // Drops the entries of regions that no longer exist, once there are many of them.
  void Prune(RegionNumbers& numbers) REQUIRES(mutex_);

  mutable Mutex mutex_;
  RouteTable routes_ GUARDED_BY(mutex_);
  // A region whose number is zero has no entry in these.
  RegionNumbers sizes_kib_ GUARDED_BY(mutex_);
  RegionNumbers loads_ GUARDED_BY(mutex_);
  RecentRegions hot_ GUARDED_BY(mutex_){Seconds(1800)};
  RecentRegions to_scatter_ GUARDED_BY(mutex_){Seconds(120)};
};

}  // namespace rutile::placement
