#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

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
#include "store/disk/disk_condition.h"
#include "store/disk/disk_guard.h"
#include "store/liveness/store_heartbeat.h"
#include "store/log/log_memory.h"
#include "store/log/log_metrics.h"
#include "store/region/region.h"
#include "store/repair/data_state.h"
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
  Index replay_to = {};          // See LastSplit.
};

// Which payloads a replica lets go of that are in memory only to be read again.
struct LogEviction {
  std::uint64_t age = 0;  // What is older than this, by LogMemory::age(),
  bool for_followers =
      false;  // and, if not this, what followers do not need that are close behind.
};

// For what is shown of all replicas of a store; a moment old.
struct ReplicaLogHint {
  std::size_t cached_bytes = 0;     // Payload in memory.
  std::uint64_t ahead_entries = 0;  // Applied, and not on this disk yet.
  bool poisoned = false;
  bool impaired = false;
};

// What is left of one when it is removed.
struct EndOfReplica {
  PeerId self = {};
  bool buried = false;  // Leaves a tombstone.
  Region last = {};
  std::vector<DataRange> ranges = {};
};

// Where a replica stands with damaged data, its own and those of its followers.
struct Rebuild {
  DataState data = DataState::kIntact;
  bool is_damaged() const { return data != DataState::kIntact; }
  bool is_asking = false;     // A timer repeats the RebuildQuery.
  bool cannot_apply = false;  // An entry or a snapshot has met damage.
  bool starts_over = false;   // With a log and data that are empty.
  std::uint64_t number = 0;   // Of the last RebuildQuery.
  PeerId spared = {};         // Who was last given a RebuildPermit,
  Instant spared_until = {};  // and how long nobody else is.
  Index spared_match = {};    // How far that peer's log reached then.
};

}  // namespace rutile::store
