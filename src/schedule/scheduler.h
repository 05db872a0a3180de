#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/live.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "kv/txn/txn_scheduler.h"
#include "placement/placement.h"
#include "schedule/balance/balancer.h"
#include "schedule/balance/cluster_info.h"
#include "schedule/balance/peer_disks.h"
#include "schedule/load/key_counter.h"
#include "schedule/load/load_monitor.h"
#include "schedule/region/boundary_splitter.h"
#include "schedule/region/region_merger.h"
#include "schedule/region/region_splitter.h"
#include "store/liveness/transfer_reason.h"
#include "store/region_access.h"

namespace rutile::store {
class Store;
}

namespace rutile::schedule {

// A node's part in region scheduling: splits, merges, rebalancing and leader transfers.
//
// Every node measures, splits and merges the regions that it leads, and executes operators for
// them. The balancer also creates operators, but only on the placement leader. This class owns
// these components and connects them.
//
// Thread-safe. Destroy it only after the executors have stopped.
class Scheduler {
 public:
  // These must outlive the object and the tasks that it posts.
  struct Deps {
    store::Store& store;
    engine::KvEngine& engine;
    kv::TxnScheduler& transactions;
    placement::Placement& placement;
    PeerDisks& peer_disks;  // The scheduler keeps it up to date.
    Executor& control;      // Its tasks must not block.
    Executor& background;   // Its tasks may block on the engine or the disk.
    Executor& requests;     // Its tasks may read the engine.
    const Clock& clock;
    const Clock& cluster_clock;
    Logger& logger;
    ProblemRegistry& problems;
    codec::ApiVersion api = codec::ApiVersion::kV1;
    // Returns the number of client requests so far. It must be thread-safe.
    std::function<std::uint64_t()> requests_so_far;
    std::function<bool(RegionId)> is_restoring = {};  // See RegionSplitter::Deps.
    Balancer::ListDiverged list_diverged;
  };

  Scheduler(const RegionSplitter::Options& split, const Balancer::Options& balance, Deps deps);

  // Resumes the merges that a restart has interrupted. REQUIRES: the store has not started.
  void ResumeMerges() { merger_->Start(); }
  // Starts the timers. REQUIRES: the store has started.
  void Start();
  // Changes the splitter's live options and the balancer's options at run time.
  void Reconfigure(const RegionSplitter::Options& split, const Balancer::Options& balance);

  // Transfers the leadership of a region that is led here, after replicating its in-memory
  // pessimistic locks.
  void TransferLeadership(RegionId region, PeerId to, store::TransferReason reason);
  // Returns whether this node leads a region whose leadership another store could take now.
  bool CanEvictLeader() const;

  // Returns the cluster as this node sees it. A store that has never reported counts as
  // disconnected for `uptime`.
  ClusterInfo GetClusterInfo(Duration uptime) const;
  // Returns whether the region's leader has recently reported that its replicas differ.
  bool IsDiverged(RegionId region) const { return balancer_.diverged().contains(region); }
  // Returns how long a store may be disconnected before its replicas are replaced.
  Duration max_down_time() const { return max_down_time_; }

  RegionSplitter& splitter() { return splitter_; }
  RegionMerger& merger() { return *merger_; }
  Balancer& balancer() { return balancer_; }
  const LoadMonitor& load() const { return load_; }
  KeyCounter& key_counter() { return key_counter_; }

 private:
  void RefreshPeerDisks();

  const Deps deps_;
  // A copy of the balancer's option that any thread may read.
  Live<Duration> max_down_time_;
  RegionSplitter splitter_;
  BoundarySplitter boundary_splitter_{{.store = deps_.store,
                                       .placement = deps_.placement,
                                       .splitter = splitter_,
                                       .executor = deps_.background}};
  const std::shared_ptr<RegionMerger> merger_;  // The store holds a weak pointer to it.
  Balancer balancer_;
  LoadMonitor load_;
  KeyCounter key_counter_;
};

}  // namespace rutile::schedule
