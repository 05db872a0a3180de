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
  std::optional<std::uint64_t> keys = {};
  // The last minute's traffic on each store that has a replica and has answered.
  std::map<StoreId, store::Traffic> traffic = {};
  // How long each disconnected store that has a replica has sent no heartbeat.
  std::map<StoreId, Duration> down_for = {};
};

// PD reports sizes in MiB. They are rounded up, so that only an empty region has the size zero.
inline std::uint64_t PdMib(std::uint64_t bytes) { return (bytes + (1U << 20) - 1) >> 20; }
// PD reports keys in upper-case hex.
std::string PdKey(std::string_view key);

std::string PdRegion(const RegionStatistics& region);
std::string PdRegions(const std::vector<RegionStatistics>& regions);
// Renders the sums over `regions`, in total and by store. Unlike above, traffic is per second.
std::string PdRegionStats(const std::vector<RegionStatistics>& regions);

}  // namespace rutile::rpc
