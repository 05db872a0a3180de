#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace rutile::posix {

// Returns the bytes of memory that this process may use: the machine's physical memory, or less if
// a cgroup or a resource limit (RLIMIT_DATA, RLIMIT_AS) is lower. Those two also count stacks and
// mapped files, so a part of them is set aside.
std::uint64_t MemoryLimit();

// Under a resource limit, gives smaller stacks to the threads that are started from now on.
void ShrinkStacksIfLimited();
// Fails if the stacks of that many threads exceed their part of a resource limit.
Status CheckStacksFit(std::uint64_t threads);

// Returns the smallest cgroup memory limit in bytes, or zero if there is none. `groups` is the
// contents of /proc/self/cgroup, and `root` is the cgroup mount point.
std::uint64_t CgroupMemoryLimit(const std::string& groups, const std::string& root);

}  // namespace rutile::posix
