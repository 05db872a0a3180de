#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "base/diagnostics/problem.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "kv/txn/txn_scheduler.h"
#include "placement/placement.h"
#include "schedule/balance/peer_disks.h"
#include "schedule/region/merge_message.h"
#include "store/admin/merge.h"
#include "store/region_access.h"

namespace rutile::store {
class Store;
}

namespace rutile::schedule {

// Starts merges of regions that are led here, and drives every prepared merge on this store until
// it is committed or rolled back. See docs/internals/merge.md.
//
// The source's leader asks all member stores whether they are ready, and then has the target's
// leader propose the commit. After a timeout, any replica of the source has the target raise its
// epoch, which allows the rollback. All state that matters is in the region descriptors, so the
// source's next leader can continue. Messages may be lost, delayed or duplicated.
//
// Thread-safe.
class RegionMerger final : public store::StoreWatcher,
                           public std::enable_shared_from_this<RegionMerger> {
 public:
  struct Deps {
    store::Store& store;
    engine::KvEngine& engine;
    kv::TxnScheduler& scheduler;
    placement::Placement& placement;
    const PeerDisks& disks;
    Executor& executor;    // Its tasks must not block, because it runs the rollbacks.
    Executor& background;  // Runs everything that uses the engine.
    const Clock& clock;
    ProblemRegistry& problems;
  };
  // The references in `deps` must outlive the object and the tasks that it posts.
  explicit RegionMerger(Deps deps) : deps_(deps) {}

  // Subscribes to the store and resumes interrupted merges. REQUIRES: the store has not started.
  void Start();
  // Proposes to prepare the merge of `source` into `target`. It does nothing if the two cannot
  // merge now, have more than `max_bytes` together, or have a replica on an unhealthy disk.
  void StartMerge(RegionId source, RegionId target, std::uint64_t max_bytes = UINT64_MAX);

  void OnRegionChanged(RegionId region) override;
  void OnDatagram(StoreId from, const store::Datagram& datagram) override;

 private:
  struct MergeProgress {
    store::Region source = {};
    Instant since = {};
    Instant next_try = {};
    // The engine's sequence number when both regions first were in the state that the commit needs.
    // The store is ready once that is durable.
    std::optional<std::uint64_t> ready_sequence = {};
    std::set<StoreId> ready = {};  // The stores that have responded with kReady.
  };

  // Returns the progress of the region's prepared merge, and starts tracking it if necessary.
  // Returns null if the region has none on this store.
  MergeProgress* Track(RegionId region);
  void OnTimer();
  void StartFlush();
  // Reports the oldest prepared merge as a problem if its rollback is overdue.
  void ReportStuckMerge();
  // Polls the member stores, or after the timeout tries to abort the merge.
  void Drive(MergeProgress& merge);
  bool IsDiskHealthy() const;
  // Returns whether this store could apply the commit, now and after any crash.
  bool IsReady(const store::Region& source);
  void HandleMessage(StoreId from, const MergeMessage& message);
  void HandleResponse(StoreId from, const MergeMessage& response);
  void Send(StoreId to, const MergeMessage& message);
  void SendToMembers(MergeMessage::Kind kind, const store::Region& source);
  void Propose(RegionId region, const store::MergeCommand& command);

  const Deps deps_;
  // These are used only on the executor.
  std::map<RegionId, MergeProgress> merges_;  // The keys are the source regions.
  std::set<RegionId> proposing_;              // The regions with a merge command in flight.
  bool is_timer_set_ = false;
  bool needs_flush_ = false;
  bool is_flushing_ = false;
};

}  // namespace rutile::schedule
