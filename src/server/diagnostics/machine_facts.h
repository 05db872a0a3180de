#pragma once

#include <cstdint>
#include <string>

#include "server/diagnostics/server_info.h"

namespace rutile::server {

// Appends the rows of TiDB's CLUSTER_HARDWARE: the CPUs and the memory that this process may use,
// the network interfaces, the file systems on block devices, and the one that holds `data_path`.
void DescribeHardware(const std::string& data_path, ServerInfo* info);

// Appends the rows of TiDB's CLUSTER_SYSTEMINFO, which are the kernel's settings. Those that only
// root may read are left out, because some of them are secrets. `root` is the directory that
// contains proc/ and sys/.
void DescribeSystem(const std::string& root, ServerInfo* info);

// Returns the size of the file system that holds `path`, or zero if it is unknown.
std::uint64_t FileSystemBytes(const std::string& path);

}  // namespace rutile::server
