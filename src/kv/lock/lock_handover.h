#pragma once

#include "base/ids.h"
#include "base/task.h"
#include "env/env.h"
#include "kv/txn/txn_scheduler.h"
#include "store/region_access.h"

namespace rutile::kv {

// Writes the region's in-memory pessimistic locks to the Raft log, so that they survive a leader
// transfer, split or merge, and then runs `then`. Call it on the leader before such an operation.
// `then` also runs if the locks cannot be written, after at most a second. For a few seconds, new
// locks bypass memory and go to the log.
//
// The store and the scheduler must outlive the call and the work that it starts.
void PersistMemoryLocks(store::RegionAccess& store, TxnScheduler& scheduler, Executor& executor,
                        RegionId region, Task then);

}  // namespace rutile::kv
