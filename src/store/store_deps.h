#pragma once

#include <cstddef>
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

// The configuration of a Store.
struct StoreOptions {
  StoreId id = {};
  ReplicaOptions replica = {};
  LongReads::Options long_reads = {};
  // The limits for queries, whose `max_reads` is per CPU. They are higher because one response may
  // hold all rows of a region, in a wider encoding.
  LongReads::Options queries = {.max_response_bytes = std::size_t{1} << 30,
                                .max_bytes = std::size_t{1} << 30};
  wal::LogWriter::Options log_writer = {};
  // Creates the state machine of a Raft group.
  std::function<std::unique_ptr<StateMachine>(const Region&)> make_state_machine = {};
  // Returns whether all stores support leases that are based on store liveness. Called on any
  // thread. If it is null, they all do.
  std::function<bool()> has_node_leases = {};
  // Returns whether all stores can receive entries above kLargeEntryBytes. Called on any thread.
  std::function<bool()> has_large_entries = [] { return true; };
  // Returns an error if too few of the region's voters have disk space for a write that adds data.
  // Called on any thread. If it is null, only this store's disk is checked.
  std::function<std::optional<DiskFull>(const Region&, bool uses_reserve)> check_quorum_space = {};
  // Returns whether the engine may hold a CheckRecord. Called on any thread.
  std::function<bool()> has_check_records = [] { return true; };
  // Returns whether all stores accept snapshots that consist of SSTs. Called on any thread.
  std::function<bool()> has_sst_snapshots = [] { return true; };
  EngineHistory engine_history = EngineHistory::kComplete;
};

// Returns the index of the executor that runs `region` in a pool of `size` executors.
//
// A split allocates the ids of a region and its peers together, so region ids lie at regular
// distances, and a remainder would leave executors unused. Fibonacci hashing spreads them evenly.
constexpr std::size_t ExecutorIndexOf(RegionId region, std::size_t size) {
  constexpr std::uint64_t kGoldenRatio = 0x9E3779B97F4A7C15;
  return ((region.value() * kGoldenRatio) >> 32) * size >> 32;
}

// The executors that a store runs on.
struct StoreExecutors {
  // Returns the executor for work on the data of `region` that blocks on the engine.
  Executor& BlockingFor(RegionId region) const {
    return blocking.empty() ? *background : *blocking[ExecutorIndexOf(region, blocking.size())];
  }

  // Returns the executor for the snapshots and the GC of `region`.
  Executor& MaintenanceFor(RegionId region) const {
    if (maintenance.empty()) return *background;
    return *maintenance[ExecutorIndexOf(region, maintenance.size())];
  }

  // Each region belongs to one executor of each of these four pools; see ExecutorIndexOf().
  std::vector<Executor*> regions = {};
  std::vector<Executor*> apply = {};
  // These run each BlockingStep of apply. If there are none, `background` does.
  std::vector<Executor*> blocking = {};
  // These run snapshots, GC and the scrubber. If there are none, `background` does.
  std::vector<Executor*> maintenance = {};
  std::vector<Executor*> log = {};  // There is one for each WAL stream.
  // Runs flushes and the lifecycle of replicas. Its tasks may block for a long time.
  Executor* background = nullptr;
  // Reads evicted log entries for followers, for which a commit may wait, and encodes large
  // appends. Defaults to `background`.
  Executor* cold_reads = nullptr;
  // Runs reads that miss the caches, need more than one time slice or had to wait for a read index.
  // Defaults to `background`.
  TaskPool* reads = nullptr;
  // Runs store heartbeats, scheduling and merge rollback. Its tasks must never use the engine or a
  // file, so that it keeps running when the disk hangs. Defaults to `background`.
  Executor* control = nullptr;
  // Measures free space and writes the probe file; see DiskMonitor. Defaults to `background`.
  Executor* disk = nullptr;
  // Applies the entries of placement's group, which must not wait behind a stalled user region. If
  // it is null, that group uses `apply`.
  Executor* system_apply = nullptr;
  // Takes the place of `reads` below admission::Level::kMedium, on the CPU time that other threads
  // leave. Defaults to `reads`.
  TaskPool* low_priority = nullptr;
  std::size_t cpus = 1;  // How many tasks each of the two pools computes at a time.
};

// The dependencies of a store. They must all outlive it.
struct StoreDeps {
  const Clock& clock;
  Random& random;
  FileSystem& files;
  Transport& transport;
  engine::KvEngine& engine;
  StoreExecutors executors;
  Logger& logger;
  DataWatcher* data_watcher = nullptr;  // May be null.
  // The file system on which DiskMonitor writes its probe file. If it is null, a stall is detected
  // only when the store uses the disk.
  FileSystem* probe_files = nullptr;
};

}  // namespace rutile::store
