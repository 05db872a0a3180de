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
#include "store/store.h"

namespace rutile::schedule {

// Freezes regions that are led here, and sees each frozen region of this store to its end:
// absorbed, or thawed (docs/design/merge.md). All that it must know is in descriptors, so whoever
// leads the source next goes on. Its messages may be lost, late or doubled.
//
// Safe from any thread.
class RegionMerger final : public store::Store::Watcher,
                           public std::enable_shared_from_this<RegionMerger> {
 public:
  struct Parts {
    store::Store& store;
    engine::KvEngine& engine;
    kv::TxnScheduler& scheduler;
    placement::Placement& placement;
    const PeerDisks& disks;
    Executor& executor;    // Must not block: it rolls merges back.
    Executor& background;  // Runs everything that uses the engine.
    const Clock& clock;
    ProblemRegistry& problems;
  };
  // All outlive it and what it has begun.
  explicit RegionMerger(Parts parts) : parts_(parts) {}

  // Before the store starts.
  void Start();
  // Does nothing if the two cannot merge now, have more than `most_bytes` together, or have a
  // replica on an unhealthy disk.
  void Begin(RegionId source, RegionId target, std::uint64_t most_bytes = UINT64_MAX);

  void OnRegionChanged(RegionId region) override;
  void OnDatagram(StoreId from, const store::Datagram& datagram) override;

 private:
  struct Frozen {
    store::Region source = {};
    Instant since = {};
    Instant next_try = {};
    std::optional<std::uint64_t> complete_at = {};  // The engine's sequence when both stood ready.
    std::set<StoreId> ready = {};                   // The leader's.
  };

  // Null if the region is not frozen here.
  Frozen* Find(RegionId region);
  void Look();
  void StartFlush();
  // Reports the region that has been frozen longest, if its rollback is overdue.
  void ReportStuckMerge();
  void Pursue(Frozen& frozen);
  bool IsDiskHealthy() const;
  // Whether this store could apply the Absorb, now and after any crash.
  bool IsReady(const store::Region& source);
  void Take(StoreId from, const MergeMessage& message);
  void TakeAnswer(StoreId from, const MergeMessage& answer);
  void Send(StoreId to, const MergeMessage& message);
  void SendToMembers(MergeMessage::Kind kind, const store::Region& source);
  void Propose(RegionId region, const store::MergeCommand& command);

  const Parts parts_;
  // Only on the executor.
  std::map<RegionId, Frozen> frozen_;
  std::set<RegionId> proposing_;
  bool looks_ = false;
  bool needs_flush_ = false;
  bool is_flushing_ = false;
};

}  // namespace rutile::schedule
