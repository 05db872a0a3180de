#pragma once

#include <cstdint>
#include <string>

namespace rutile::posix {

// Returns the bytes of memory that this process may use: the machine's physical memory, or less if
// a cgroup or a resource limit (RLIMIT_DATA, RLIMIT_AS) is lower.
std::uint64_t MemoryLimit();

// Returns the smallest cgroup memory limit in bytes, or zero if there is none. `groups` is the
// contents of /proc/self/cgroup, and `root` is the cgroup mount point.
std::uint64_t CgroupMemoryLimit(const std::string& groups, const std::string& root);

}  // namespace rutile::posix
