#include "server/diagnostics/machine_load.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <numeric>
#include <span>
#include <string_view>

namespace rutile::server {
namespace {

// These name the columns of /proc/stat, /proc/net/dev and /proc/diskstats. An empty name skips its
// column.
constexpr std::string_view kCpuColumns[] = {"user", "nice",    "system", "idle",  "iowait",
                                            "irq",  "softirq", "steal",  "guest", "guest_nice"};
constexpr std::string_view kNetworkColumns[] = {
    "rx-bytes/s", "rx-packets/s", "rx-errors/s",  "",           "", "", "",
    "",           "tx-bytes/s",   "tx-packets/s", "tx-errors/s"};
constexpr std::string_view kDiskColumns[] = {
    "read_io/s",        "read_merges/s",     "read_sectors/s",
    "read_ticks/s",     "write_io/s",        "write_merges/s",
    "write_sectors/s",  "write_ticks/s",     "",
    "io_ticks/s",       "time_in_queue/s",   "discard_io/s",
    "discard_merged/s", "discard_sectors/s", "discard_ticks/s"};
// The guests' times are also part of "user" and "nice".
constexpr std::size_t kDisjointCpuColumns = 8;

// Reads a table in which the word at `name_column` names a device, and numbers follow it.
LoadCounters::ByDevice ReadDeviceTable(const std::string& path, std::size_t name_column) {
  LoadCounters::ByDevice devices;
  for (const std::vector<std::string>& row : ReadKernelTable(path)) {
    for (std::size_t i = name_column + 1; i < row.size(); ++i) {
      char* end = nullptr;
      const std::uint64_t number = std::strtoull(row[i].c_str(), &end, /*base=*/10);
      if (*end != '\0') break;
      devices[row[name_column]].push_back(number);
    }
  }
  return devices;
}

// Returns how much each counter has grown, for the devices that exist at both times.
LoadCounters::ByDevice GrowthOf(const LoadCounters::ByDevice& before,
                                const LoadCounters::ByDevice& after) {
  LoadCounters::ByDevice growth;
  for (const auto& [device, now] : after) {
    const auto earlier = before.find(device);
    if (earlier == before.end() || earlier->second.size() != now.size()) continue;
    for (std::size_t i = 0; i < now.size(); ++i) {
      growth[device].push_back(now[i] - std::min(now[i], earlier->second[i]));
    }
  }
  return growth;
}

InfoPairs RatePairs(std::span<const std::string_view> names,
                    const std::vector<std::uint64_t>& counts, double divisor) {
  InfoPairs pairs;
  for (std::size_t i = 0; i < std::min(names.size(), counts.size()) && divisor > 0; ++i) {
    if (names[i].empty()) continue;
    pairs.emplace_back(names[i], fmt::format("{:.2f}", static_cast<double>(counts[i]) / divisor));
  }
  return pairs;
}

void DescribeCpuLoad(const std::string& proc, const std::vector<std::uint64_t>& ticks,
                     ServerInfo* info) {
  const auto table = ReadKernelTable(proc + "/loadavg");
  if (!table.empty() && table[0].size() >= 3) {
    const std::vector<std::string>& load = table[0];
    AddInfoItem("cpu", "cpu", {{"load1", load[0]}, {"load5", load[1]}, {"load15", load[2]}}, info);
  }
  const auto disjoint = std::span(ticks).first(std::min(ticks.size(), kDisjointCpuColumns));
  const std::uint64_t total = std::accumulate(disjoint.begin(), disjoint.end(), std::uint64_t{0});
  AddInfoItem("cpu", "usage", RatePairs(kCpuColumns, ticks, static_cast<double>(total)), info);
}

void DescribeMemoryLoad(const std::string& proc, ServerInfo* info) {
  const LoadCounters::ByDevice kib = ReadDeviceTable(proc + "/meminfo", /*name_column=*/0);
  const auto add = [&](const char* name, const char* total, const char* free) {
    if (!kib.contains(total) || !kib.contains(free)) return;
    AddInfoItem("memory", name, SpacePairs(kib.at(total)[0] << 10, kib.at(free)[0] << 10), info);
  };
  add("virtual", "MemTotal", "MemAvailable");
  add("swap", "SwapTotal", "SwapFree");
}

}  // namespace

LoadCounters ReadLoadCounters(const std::string& proc) {
  return {.cpu = ReadDeviceTable(proc + "/stat", /*name_column=*/0),
          .networks = ReadDeviceTable(proc + "/net/dev", /*name_column=*/0),
          .disks = ReadDeviceTable(proc + "/diskstats", /*name_column=*/2)};
}

void DescribeLoad(const std::string& proc, const LoadCounters& before, Duration elapsed,
                  ServerInfo* info) {
  const LoadCounters after = ReadLoadCounters(proc);
  DescribeCpuLoad(proc, GrowthOf(before.cpu, after.cpu)["cpu"], info);
  DescribeMemoryLoad(proc, info);
  for (const auto& [name, counts] : GrowthOf(before.networks, after.networks)) {
    AddInfoItem("net", name, RatePairs(kNetworkColumns, counts, ToSeconds(elapsed)), info);
  }
  for (const auto& [name, counts] : GrowthOf(before.disks, after.disks)) {
    AddInfoItem("io", name, RatePairs(kDiskColumns, counts, ToSeconds(elapsed)), info);
  }
}

}  // namespace rutile::server
