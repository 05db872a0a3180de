#pragma once

#include <cstdint>
#include <string>

namespace rutile::posix {

// Bytes that this process may use: what the machine has, or less if a control group or a
// resource limit (RLIMIT_DATA, RLIMIT_AS) allows less.
std::uint64_t MemoryLimit();

// The least that any of the groups of /proc/self/cgroup allows, whose text `groups` is; `root` is
// where they are mounted. Zero: none sets a limit.
std::uint64_t LimitOfGroups(const std::string& groups, const std::string& root);

}  // namespace rutile::posix
