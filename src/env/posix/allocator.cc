#include "env/posix/allocator.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>

namespace rutile::posix {

std::uint64_t ResidentBytes() {
  std::ifstream pages("/proc/self/statm");
  std::uint64_t total = 0;
  std::uint64_t resident = 0;
  if (!(pages >> total >> resident)) return 0;
  return resident * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
}

void TrimAllocatorNear(std::uint64_t limit_bytes, Executor& executor) {
  // The next check comes before the threshold can be reached at this rate of growth.
  constexpr std::uint64_t kGrowthPerMillisecond = std::uint64_t{2} << 20;
  if (::mallctl == nullptr) return;
  const std::uint64_t threshold = limit_bytes / 4 * 3;
  const std::uint64_t resident = ResidentBytes();
  // The index 4096 stands for all arenas.
  if (resident > threshold) ::mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
  const std::uint64_t room = threshold - std::min(threshold, resident);
  const auto ms = std::clamp<std::uint64_t>(room / kGrowthPerMillisecond, 10, 1000);
  executor.PostAfter(Milliseconds(static_cast<std::int64_t>(ms)),
                     [limit_bytes, &executor] { TrimAllocatorNear(limit_bytes, executor); });
}

}  // namespace rutile::posix
