#pragma once

#include <cstddef>
#include <string>

namespace rutile::posix {

// Returns the number of CPUs that this process can keep busy: those in its affinity mask, or fewer
// if a cgroup limits its CPU time. The result is at least one.
std::size_t CpuLimit();

// Returns the smallest cgroup CPU quota, rounded up to whole CPUs, or zero if there is none. See
// MinCgroupLimit() for the arguments.
std::size_t CgroupCpuLimit(const std::string& groups, const std::string& root);

}  // namespace rutile::posix
