#include "store/read/read_scheduler.h"

#include <algorithm>
#include <utility>

namespace rutile::store {
namespace {

// It is enough for a point read or a small batch.
constexpr TimeSlice::Limits kLowPrioritySlice = {.records = 64, .bytes = std::size_t{64} << 10};
// Other clients wait while a first slice copies this much.
constexpr std::size_t kMaxFirstSliceBytes = std::size_t{384} << 10;

}  // namespace

ReadScheduler::ReadScheduler(const StoreOptions& options, const StoreDeps& deps,
                             admission::BackgroundPacer& pacer)
    : slice_{.records = options.long_reads.time_slice.records,
             .bytes = std::min(options.long_reads.time_slice.bytes, kMaxFirstSliceBytes)},
      short_slice_{.records = std::min(slice_.records, kLowPrioritySlice.records),
                   .bytes = std::min(slice_.bytes, kLowPrioritySlice.bytes)} {
  const StoreExecutors& executors = deps.executors;
  const auto scan_quotas = std::make_shared<LongReads::Quotas>(options.long_reads);
  if (IdleMemory* const idle = options.long_reads.idle_memory) {
    idle->AddLender({scan_quotas, &scan_quotas->responses});
  }
  LongReads::Options queries = options.queries;
  queries.max_reads *= executors.cpus;
  const auto query_quotas = std::make_shared<LongReads::Quotas>(queries);
  // Unimportant queries must not take the places of the others.
  const auto low_query_quotas = std::make_shared<LongReads::Quotas>(queries);
  for (std::size_t i = 0; i < queues_.size(); ++i) {
    const auto level = static_cast<admission::Level>(i);
    const bool is_low = level < admission::Level::kMedium && executors.low_priority != nullptr;
    LongReads::Deps shared{.clock = deps.clock,
                           .pool = is_low ? *executors.low_priority : *executors.reads,
                           .quotas = scan_quotas};
    if (level == admission::Level::kBackground) {
      shared.pacer = &pacer;
      shared.max_turns = executors.cpus;
    }
    queues_[i].scans = std::make_unique<LongReads>(options.long_reads, shared);
    shared.quotas = is_low ? low_query_quotas : query_quotas;
    queues_[i].queries = std::make_unique<LongReads>(queries, shared);
  }
}

void ReadScheduler::Add(LongReads::Read read, TimeSlice& first, bool is_query) {
  const auto level = static_cast<std::size_t>(read.requester.level);
  const Queues& queues = queues_[std::min(level, queues_.size() - 1)];
  (is_query ? queues.queries : queues.scans)->Add(std::move(read), first);
}

}  // namespace rutile::store
