#include "env/posix/memory_limit.h"

#include <pthread.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "env/posix/cgroups.h"

namespace rutile::posix {
namespace {

// The deepest expression of a query needs up to 1 MiB, and a regular expression in it half as much.
constexpr std::uint64_t kLimitedStackBytes = std::uint64_t{2} << 20;
constexpr std::uint64_t kMaxReservedStacks = 1024;
// The binary and its libraries map this much.
constexpr std::uint64_t kMappedFileBytes = std::uint64_t{96} << 20;

// Returns the writable memory that the resource limits allow, or RLIM_INFINITY.
std::uint64_t MappingLimit() {
  rlimit data{RLIM_INFINITY, RLIM_INFINITY};
  rlimit all = data;
  ::getrlimit(RLIMIT_DATA, &data);
  ::getrlimit(RLIMIT_AS, &all);
  if (all.rlim_cur != RLIM_INFINITY) all.rlim_cur -= std::min(all.rlim_cur / 2, kMappedFileBytes);
  return std::min(data.rlim_cur, all.rlim_cur);
}

std::uint64_t StackReserve() {
  return std::min(MappingLimit() / 4, kMaxReservedStacks * kLimitedStackBytes);
}

}  // namespace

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
  return std::min({machine, limit == 0 ? machine : limit, MappingLimit() - StackReserve()});
}

void ShrinkStacksIfLimited() {
  pthread_attr_t attributes;
  if (MappingLimit() == RLIM_INFINITY || ::pthread_getattr_default_np(&attributes) != 0) return;
  ::pthread_attr_setstacksize(&attributes, kLimitedStackBytes);
  ::pthread_setattr_default_np(&attributes);
  ::pthread_attr_destroy(&attributes);
}

Status CheckStacksFit(std::uint64_t threads) {
  if (threads * kLimitedStackBytes <= StackReserve()) return {};
  return Status(
      Code::kFailedPrecondition,
      "`ulimit -d` or `ulimit -v` leaves " + std::to_string(StackReserve() >> 20) +
          " MiB for stacks, but the node's threads need " +
          std::to_string(threads * kLimitedStackBytes >> 20) +
          " MiB; raise that limit, lower --processors, or limit the memory with a cgroup");
}

}  // namespace rutile::posix
