#pragma once

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/log_slice.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/apply/apply_deps.h"
#include "store/apply/state_machine.h"
#include "store/disk/disk_guard.h"
#include "store/liveness/store_heartbeat.h"
#include "store/log/log_memory.h"
#include "store/log/log_metrics.h"
#include "store/region/region.h"
#include "store/replica/step_queue.h"
#include "store/replica/ticker.h"
#include "wal/wal.h"

namespace rutile::store {

class DiskMonitor;

// The dependencies of a replica. Replicas with the same executors and log stream share one struct.
// It outlives them, and so does everything that it refers to.
struct ReplicaDeps {
  const Clock& clock;
  FileSystem& files;
  engine::KvEngine& engine;
  wal::LogWriter& log_writer;
  wal::Wal& wal;
  Executor& executor;  // The region's executor, which owns the replica's state.
  Ticker& ticker;
  StepQueue& steps;
  StoreLiveness& liveness;
  ApplyDeps apply;
  Executor& background;  // Runs blocking work, in order with the region's snapshot transfers.
  Executor& cold_reads;
  Logger& logger;
  LogMemory& log_memory;  // This and the next three are shared by all regions.
  LogMetrics& log_metrics;
  const DiskGuard& disk;
  DiskMonitor& disk_monitor;
};

// The state of a replica that recovery found on disk.
struct RecoveredReplica {
  wal::RegionLog log = {};       // Empty for a new replica.
  LogSlice resident = {};        // The entries after the applied position.
  LogId applied = {};            // The position that the engine holds.
  bool fresh = false;            // See raft::Raft::Start.
  bool install_pending = false;  // The log starts after a snapshot that the engine lacks.
  Index replay_to = {};          // See SplitMergeState.
  bool lacks_data = false;       // The engine has nothing of the region, so nothing can be applied.
  bool is_machine_unloaded = false;  // The apply executor must call StateMachine::Load().
};

}  // namespace rutile::store
