#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "env/env.h"
#include "store/log/log_memory.h"

namespace rutile::store {

// Posts an eviction to every replica that has cached entries. It covers the entries that are older
// than `age` (see LogMemory::age()), and spares those that followers need unless `for_followers`.
using EvictFunction = std::function<void(std::uint64_t age, bool for_followers)>;

// Makes a store's replicas evict cached log entries whenever `memory` is under pressure.
//
// Eviction escalates in four steps, each taken only if the previous one did not free enough. It
// starts with entries that no follower is known to need: first the store's oldest, whatever their
// region, and then the rest. It continues in the same order with entries that a lagging follower
// needs, which must then be read back from disk. The remaining entries wait for a disk, for apply
// or for a quorum and cannot be evicted yet, so eviction then retries periodically.
//
// `evict` runs on any of the region `executors`, one call at a time. Call this function before
// `memory` is used.
void EvictLogsUnderPressure(LogMemory& memory, std::vector<Executor*> executors,
                            EvictFunction evict);

}  // namespace rutile::store
