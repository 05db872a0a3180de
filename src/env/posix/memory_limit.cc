#include "env/posix/memory_limit.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "env/posix/cgroups.h"

namespace rutile::posix {

std::uint64_t CgroupMemoryLimit(const std::string& groups, const std::string& root) {
  return MinCgroupLimit(groups, root, "memory", [](const std::string& directory, bool is_v1) {
    std::uint64_t limit = 0;  // It stays zero if the file is missing or contains "max".
    std::ifstream(directory + (is_v1 ? "/memory.limit_in_bytes" : "/memory.max")) >> limit;
    return limit;
  });
}

std::uint64_t MemoryLimit() {
  const std::uint64_t machine = static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                                static_cast<std::uint64_t>(::sysconf(_SC_PAGE_SIZE));
  const std::uint64_t limit = CgroupMemoryLimit(ReadOwnCgroups(), kCgroupRoot);
  std::uint64_t memory = limit == 0 ? machine : std::min(machine, limit);
  for (const auto resource : {RLIMIT_DATA, RLIMIT_AS}) {
    rlimit own{};
    if (::getrlimit(resource, &own) == 0) memory = std::min<std::uint64_t>(memory, own.rlim_cur);
  }
  return memory;
}

}  // namespace rutile::posix
