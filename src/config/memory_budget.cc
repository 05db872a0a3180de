#include "config/memory_budget.h"

#include <algorithm>

namespace rutile::config {

MemoryBudget MemoryBudget::For(std::uint64_t memory) {
  constexpr std::uint64_t kMebibyte = std::uint64_t{1} << 20;
  const auto share = [memory](std::uint64_t divisor, std::uint64_t min_mib, std::uint64_t max_mib) {
    return std::clamp(memory / divisor, min_mib * kMebibyte, max_mib * kMebibyte);
  };
  // The lower bounds admit one request or message of the default maximum size.
  MemoryBudget budget{.memtable = share(128, 2, 256),
                      .log = share(12, 32, 256),
                      .log_index = share(64, 4, 512),
                      .feeds = share(32, 4, 256),
                      .requests = share(32, 17, 512),
                      .queued_requests = share(64, 4, 256),
                      .long_reads = share(16, 16, 512),
                      .unsent_responses = share(40, 8, 512),
                      .imports = share(32, 8, 1024),
                      .br_files = share(32, 16, 4096),
                      .tool_calls = share(256, 4, 128),
                      .memory_locks = share(64, 4, 100),
                      .peer_queue = share(64, 17, 64)};
  // An eighth and 32 MiB remain for the binary, the threads, compactions and the allocator. The
  // block cache and queries, which can use any amount, get the rest.
  const std::uint64_t taken = budget.Total() + memory / 8 + 32 * kMebibyte;
  const std::uint64_t rest = memory - std::min(memory, taken);
  budget.block_cache = std::max(std::min(rest / 3 * 2, memory / 4), 16 * kMebibyte);
  budget.queries =
      std::max(std::min(rest - std::min(rest, budget.block_cache), memory / 4), 16 * kMebibyte);
  return budget;
}

std::uint64_t MemoryBudget::Total() const {
  // A finished long read is copied once more. A region's messages go to two followers.
  return block_cache + queries + 8 * memtable + log + log_index + feeds * 9 / 4 + 2 * requests +
         3 * queued_requests + long_reads * 3 / 2 + 4 * unsent_responses + imports + br_files +
         4 * tool_calls + memory_locks + 2 * peer_queue;
}

}  // namespace rutile::config
