#pragma once

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/log_slice.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "raft/observer.h"
#include "store/apply/apply_group.h"
#include "store/apply/state_machine.h"
#include "store/data_watcher.h"
#include "store/disk/disk_guard.h"
#include "store/liveness/store_heartbeat.h"
#include "store/log/log_memory.h"
#include "store/log/log_metrics.h"
#include "store/region/region.h"
#include "store/replica/ticker.h"
#include "wal/wal.h"

namespace rutile::store {

class DiskMonitor;

// What a replica uses. All outlive it.
struct ReplicaParts {
  const Clock& clock;
  FileSystem& files;
  engine::KvEngine& engine;
  wal::LogWriter& log_writer;
  wal::Wal& wal;
  Executor& executor;
  Ticker& ticker;
  NodeBeat& beat;
  Executor& apply_executor;
  ApplyGroup& apply_group;
  Executor& background;
  Logger& logger;
  LogMemory& log_memory;  // Of all regions together, as the next two.
  LogMetrics& log_metrics;
  DataWatcher* data_watcher = nullptr;  // None: nobody asks for it.
  const DiskGuard& disk;
  const DiskMonitor& disk_monitor;
  raft::Observer* observer = nullptr;  // Of its core.
};

// What a restart found.
struct RecoveredReplica {
  wal::RegionLog log = {};  // Empty for a new replica.
  LogSlice resident = {};   // The entries after the applied position.
  LogId applied = {};
  bool fresh = false;
  bool install_pending = false;  // The log begins with a snapshot the engine does not hold yet.
  Index replay_to = {};          // See SplitMergeState.
};

}  // namespace rutile::store
