#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "placement/cluster/route_table.h"
#include "store/traffic.h"

// Pure functions that render regions in the JSON formats of PD's HTTP API. A number that no store
// has reported is zero.
namespace rutile::rpc {

// What is known about one region.
struct RegionStatistics {
  placement::Route route = {};
  std::uint64_t bytes = 0;  // The size that its leader last reported.
  std::uint64_t load = 0;   // See RegionDirectory::LoadOf().
  std::optional<std::uint64_t> keys = {};
  // The last minute's traffic on each store that has a replica and has answered.
  std::map<StoreId, store::Traffic> traffic = {};
  // How long each disconnected store that has a replica has sent no heartbeat.
  std::map<StoreId, Duration> down_for = {};
  // The peers that need a snapshot. Only CollectRegionsWithPendingPeers() finds them.
  std::vector<store::Peer> pending_peers = {};
};

// Sums over all replicas, because followers serve reads too, and an earlier leader has counted
// writes.
store::Traffic TotalTraffic(const RegionStatistics& region);

// PD reports sizes in MiB. They are rounded up, so that only an empty region has the size zero.
inline std::uint64_t PdMib(std::uint64_t bytes) { return (bytes + (1U << 20) - 1) >> 20; }
// PD reports keys in upper-case hex.
std::string PdKey(std::string_view key);

std::string PdRegion(const RegionStatistics& region);
std::string PdRegions(const std::vector<RegionStatistics>& regions);
// Renders the sums over `regions`, in total and by store. Unlike above, traffic is per second.
std::string PdRegionStats(const std::vector<RegionStatistics>& regions);
// Renders each store's traffic per second.
std::string PdHotStores(const std::vector<RegionStatistics>& regions);

}  // namespace rutile::rpc
