#include "env/posix/cpu_limit.h"

#include <sched.h>

#include <algorithm>
#include <fstream>

#include "env/posix/cgroups.h"

namespace rutile::posix {

std::size_t CgroupCpuLimit(const std::string& groups, const std::string& root) {
  return MinCgroupLimit(groups, root, "cpu", [](const std::string& directory, bool is_v1) {
    std::int64_t quota = 0, period = 0;  // An unlimited quota reads as "max" or -1.
    if (is_v1) {
      std::ifstream(directory + "/cpu.cfs_quota_us") >> quota;
      std::ifstream(directory + "/cpu.cfs_period_us") >> period;
    } else {
      std::ifstream(directory + "/cpu.max") >> quota >> period;
    }
    return static_cast<std::uint64_t>(quota > 0 && period > 0 ? (quota + period - 1) / period : 0);
  });
}

std::size_t CpuLimit() {
  cpu_set_t allowed;
  // The call fails if the machine has more CPUs than a cpu_set_t can hold.
  const int count =
      ::sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : CPU_SETSIZE;
  const auto machine = static_cast<std::size_t>(count);
  const std::size_t limit = CgroupCpuLimit(ReadOwnCgroups(), kCgroupRoot);
  return limit == 0 ? machine : std::min(machine, limit);
}

}  // namespace rutile::posix
