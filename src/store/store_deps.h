#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/random.h"
#include "base/task.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/apply/state_machine.h"
#include "store/data_watcher.h"
#include "store/options.h"
#include "store/read/long_reads.h"
#include "store/region/region.h"
#include "store/region/region_error.h"
#include "wal/wal.h"

namespace rutile::store {

// Whether a store's engine was ever replaced by an empty one while its Raft log was kept.
enum class EngineHistory : std::uint8_t {
  kComplete,
  // Logs may lack their data, and tombstones are missing.
  kRebuilding,
  // Only tombstones are missing.
  kRebuilt,
};

struct StoreOptions {
  StoreId id = {};
  ReplicaOptions replica = {};
  LongReads::Options long_reads = {};
  // Of each executor for them. One answer may hold all rows of a region, in a wider encoding.
  LongReads::Options queries = {.max_answer_bytes = std::size_t{1} << 30,
                                .max_bytes = std::size_t{1} << 30};
  wal::LogWriter::Options log_writer = {};
  // The state machine of a group.
  std::function<std::unique_ptr<StateMachine>(const Region&)> machine_of = {};
  // Whether all stores understand leases by nodes. Any thread. Null: they do.
  std::function<bool()> has_node_leases = {};
  // Returns an error if too few of the region's voters have disk space for a write that adds data.
  // Called on any thread. Null: only this store's disk is checked.
  std::function<std::optional<DiskFull>(const Region&, bool uses_reserve)> check_quorum_space = {};
  EngineHistory engine_history = EngineHistory::kComplete;
};

struct StoreExecutors {
  std::vector<Executor*> regions = {};  // A region belongs to one of them.
  std::vector<Executor*> apply = {};
  std::vector<Executor*> log = {};  // One for each stream of the log.
  Executor* background = nullptr;   // Snapshots, cold reads, flushes: may block for long.
  // Reads that take more than a turn, and those that had to ask others first. Null: background.
  Executor* reads = nullptr;
  std::vector<Executor*> queries = {};  // Reads that compute. None: they go with other long reads.
  // Store heartbeats, scheduling and merge rollback. Its tasks must never use the engine or a file,
  // so that it keeps running when the disk hangs. Null: background.
  Executor* control = nullptr;
  // Measures free space and writes the probe file; see DiskMonitor. Null: background.
  Executor* disk = nullptr;
};

// What a store uses. All outlive it.
struct StoreParts {
  const Clock& clock;
  Random& random;
  FileSystem& files;
  Transport& transport;
  engine::KvEngine& engine;
  StoreExecutors executors;
  Logger& logger;
  DataWatcher* data_watcher = nullptr;
  // Where DiskMonitor writes its probe file. Null: a stall shows only when the store uses the disk.
  FileSystem* probe_files = nullptr;
};

}  // namespace rutile::store
