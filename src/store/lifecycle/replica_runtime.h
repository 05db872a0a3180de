#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <tuple>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "env/pool_share.h"
#include "store/apply/apply_group.h"
#include "store/apply/coarse_timer.h"
#include "store/region/region.h"
#include "store/replica/replica_deps.h"
#include "store/replica/replica_host.h"
#include "store/replica/step_queue.h"
#include "store/replica/ticker.h"
#include "store/store_deps.h"
#include "store/store_observer.h"
#include "wal/log_streams.h"

namespace rutile::store {

class ReplicaMap;

// Constructs replicas and binds them to the executors that they run on.
//
// It owns one Ticker and StepQueue for each region executor and one ApplyGroup and CoarseTimer for
// each apply executor. The region id alone selects the executors, so successive replicas of a
// region share them, and a task of an old replica cannot run concurrently with one of its
// successor.
//
// Create() draws from the store's random source, so callers serialize it with the mutex of
// ReplicaRegistry. The other methods are thread-safe.
class ReplicaRuntime {
 public:
  // The references outlive the runtime and its replicas.
  struct Deps {
    const StoreOptions& options;
    const StoreDeps& store;
    const StoreObserver& observer;
    wal::LogStreams& logs;
    StoreLiveness& liveness;
    LogMemory& log_memory;
    LogMetrics& log_metrics;
    const DiskGuard& disk;
    DiskMonitor& disk_monitor;
    ReplicaHost& host;
  };

  explicit ReplicaRuntime(const Deps& deps);

  // Returns a replica that has not been started. `region` has no peers if the replica waits for its
  // first snapshot. Reads nothing from the Raft log.
  Result<std::shared_ptr<Replica>> Create(const Region& region, PeerId self,
                                          const RecoveredReplica& recovered);
  // Queues `replicas` to be woken from hibernation, at the pace of their tickers.
  void WakeAll(const ReplicaMap& replicas);
  // Makes sure that the other stores of `region` are sent store heartbeats.
  void SendHeartbeatsTo(const Region& region);

 private:
  // The indexes of a region executor and an apply executor, a blocking executor, and a log stream.
  using Binding = std::tuple<std::size_t, std::size_t, Executor*, Executor*, wal::LogWriter*>;

  const ReplicaDeps& DepsOf(RegionId region);

  const Deps deps_;
  PoolShare apply_reads_;  // All regions together alternate with the clients' reads.
  std::vector<std::unique_ptr<StepQueue>> step_queues_;
  std::vector<std::unique_ptr<Ticker>> tickers_;
  std::vector<Executor*> apply_executors_;  // The system executor, if any, is the last.
  std::vector<std::unique_ptr<ApplyGroup>> apply_groups_;
  std::vector<std::unique_ptr<CoarseTimer>> apply_timers_;
  std::map<Binding, ReplicaDeps> replica_deps_;  // Only Create() uses it.
};

}  // namespace rutile::store
