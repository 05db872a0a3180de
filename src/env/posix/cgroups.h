#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace rutile::posix {

// Returns the contents of /proc/self/cgroup.
std::string ReadOwnCgroups();
inline constexpr const char* kCgroupRoot = "/sys/fs/cgroup";

// Reads a limit from the directory of one cgroup (v1 or v2). Returns zero if there is no limit.
using CgroupLimitReader = std::function<std::uint64_t(const std::string& directory, bool is_v1)>;
// Returns the smallest limit among a process's cgroups and their ancestors, or zero if none has a
// limit. `groups` is the contents of /proc/self/cgroup, `root` is the cgroup mount point, and
// `controller` is a name such as "memory" or "cpu".
std::uint64_t MinCgroupLimit(const std::string& groups, const std::string& root,
                             const std::string& controller, const CgroupLimitReader& read_limit);

}  // namespace rutile::posix
