#include "store/read/read_scheduler.h"

#include <algorithm>
#include <utility>

namespace rutile::store {
namespace {

// It is enough for a point read or a small batch.
constexpr TimeSlice::Limits kLowPrioritySlice = {.records = 64, .bytes = std::size_t{64} << 10};

}  // namespace

ReadScheduler::ReadScheduler(const StoreOptions& options, const StoreDeps& deps,
                             admission::BackgroundPacer& pacer)
    : slice_(options.long_reads.time_slice),
      short_slice_{.records = std::min(slice_.records, kLowPrioritySlice.records),
                   .bytes = std::min(slice_.bytes, kLowPrioritySlice.bytes)} {
  const StoreExecutors& executors = deps.executors;
  const auto scan_quotas = std::make_shared<LongReads::Quotas>(options.long_reads);
  if (IdleMemory* const idle = options.long_reads.idle_memory) {
    idle->AddLender({scan_quotas, &scan_quotas->responses});
  }
  // The levels that run on the same executors share their quotas.
  std::vector<std::shared_ptr<LongReads::Quotas>> low_quotas(executors.low_priority.size());
  std::vector<std::shared_ptr<LongReads::Quotas>> query_quotas(executors.queries.size());
  for (std::size_t i = 0; i < pools_.size(); ++i) {
    const auto level = static_cast<admission::Level>(i);
    const bool is_apart = level < admission::Level::kMedium && !executors.low_priority.empty();
    auto* const paced_by = level == admission::Level::kBackground ? &pacer : nullptr;
    pools_[i].scans = std::make_unique<LongReads>(
        deps.clock, is_apart ? *executors.low_priority.front() : *executors.reads,
        options.long_reads, scan_quotas, paced_by);
    for (Executor* executor : is_apart ? executors.low_priority : executors.queries) {
      auto& quotas = (is_apart ? low_quotas : query_quotas)[pools_[i].queries.size()];
      if (quotas == nullptr) quotas = std::make_shared<LongReads::Quotas>(options.queries);
      pools_[i].queries.push_back(
          std::make_unique<LongReads>(deps.clock, *executor, options.queries, quotas, paced_by));
    }
  }
}

void ReadScheduler::Add(LongReads::Read read, const TimeSlice& first, bool is_query) {
  const auto level = static_cast<std::size_t>(read.requester.level);
  const Pool& pool = pools_[std::min(level, pools_.size() - 1)];
  if (!is_query || pool.queries.empty()) return pool.scans->Add(std::move(read), first);
  (*std::ranges::min_element(pool.queries, {}, &LongReads::reads))->Add(std::move(read), first);
}

}  // namespace rutile::store
