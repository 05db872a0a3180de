#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/time.h"
#include "server/diagnostics/server_info.h"

namespace rutile::server {

// The kernel's cumulative counters at one instant, in the order of their columns in /proc.
struct LoadCounters {
  using ByDevice = std::map<std::string, std::vector<std::uint64_t>>;
  ByDevice cpu = {};
  ByDevice networks = {};
  ByDevice disks = {};
};

// In both functions, `proc` is the directory where procfs is mounted.
LoadCounters ReadLoadCounters(const std::string& proc);
// Appends the rows of TiDB's CLUSTER_LOAD: the load averages and the memory as they are now, and
// the use of the CPUs, networks and disks since `before` was read, which was `elapsed` ago.
void DescribeLoad(const std::string& proc, const LoadCounters& before, Duration elapsed,
                  ServerInfo* info);

}  // namespace rutile::server
