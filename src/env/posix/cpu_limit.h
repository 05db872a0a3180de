#pragma once

#include <cstddef>
#include <string>

namespace rutile::posix {

// Processors that this process can keep busy: those that it may run on, or fewer if a control group
// gives it less time. At least one.
std::size_t ProcessorLimit();

// The least that any of the groups of /proc/self/cgroup allows, rounded up. As for LimitOfGroups().
std::size_t ProcessorsOfGroups(const std::string& groups, const std::string& root);

}  // namespace rutile::posix
