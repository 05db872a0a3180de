#pragma once

#include <map>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "store/lifecycle/replica_destroyer.h"
#include "store/lifecycle/replica_registry.h"
#include "store/lifecycle/replica_runtime.h"
#include "store/log/log_memory.h"
#include "store/region/region.h"
#include "store/snapshot/snapshot_manager.h"
#include "store/store_deps.h"
#include "wal/log_streams.h"

namespace rutile::store {

// The dependencies of RecoverReplicas().
struct StartupRecoveryDeps {
  const StoreOptions& options;
  const StoreDeps& store;
  wal::LogStreams& logs;
  LogMemory& log_memory;
  ReplicaRuntime& runtime;
  ReplicaRegistry& registry;
  ReplicaDestroyer& destroyer;
  SnapshotManager& snapshots;
};

// Fills an empty registry from the disk, and finishes the deletions that a crash interrupted.
//
// The engine is as it was at its last flush, while `logs` are as they were at their last sync, so
// either may be ahead. A region with a descriptor gets a replica that replays its log. A log
// without a descriptor belongs to a destroyed replica, to an interrupted snapshot install, or to an
// uninitialized peer. `initial` are the regions of a new cluster; those that have never been on
// this store are created.
//
// Returns kCorruption if log and engine cannot belong together. Blocks on the disk. Call it once,
// before the registry is started.
Status RecoverReplicas(const StartupRecoveryDeps& deps,
                       const std::map<RegionId, wal::RegionLog>& logs,
                       const std::vector<Region>& initial);

}  // namespace rutile::store
