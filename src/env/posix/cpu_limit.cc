#include "env/posix/cpu_limit.h"

#include <sched.h>

#include <algorithm>
#include <fstream>

#include "env/posix/cgroups.h"

namespace rutile::posix {

std::size_t ProcessorsOfGroups(const std::string& groups, const std::string& root) {
  return LeastOfGroups(groups, root, "cpu", [](const std::string& folder, bool is_first) {
    std::int64_t quota = 0, period = 0;  // No limit is "max", or -1.
    if (is_first) {
      std::ifstream(folder + "/cpu.cfs_quota_us") >> quota;
      std::ifstream(folder + "/cpu.cfs_period_us") >> period;
    } else {
      std::ifstream(folder + "/cpu.max") >> quota >> period;
    }
    return static_cast<std::uint64_t>(quota > 0 && period > 0 ? (quota + period - 1) / period : 0);
  });
}

std::size_t ProcessorLimit() {
  cpu_set_t allowed;
  // It fails where there are more than the set has room for.
  const int count =
      ::sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : CPU_SETSIZE;
  const auto machine = static_cast<std::size_t>(count);
  const std::size_t limit = ProcessorsOfGroups(OwnGroups(), kGroupsRoot);
  return limit == 0 ? machine : std::min(machine, limit);
}

}  // namespace rutile::posix
