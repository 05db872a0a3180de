#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "admission/background_pacer.h"
#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/apply/state_machine.h"
#include "store/region/region_map.h"
#include "store/repair/data_state.h"
#include "store/repair/peer_repair.h"
#include "store/repair/region_scrubber.h"

namespace rutile::store {

// Finds damaged SSTs in a store's engine and removes them.
//
// Damage may cover keys of many regions, and can only be dropped as a whole. Repair has two phases,
// so that no replica ever waits for another one while it is stopped:
//
//  1. Each replica with keys in a damaged range is kDamaged. It keeps working, gives up leadership,
//     and asks its leader to confirm that the leader has an intact copy. When all have that
//     confirmation, the damage is dropped, and its ranges become lost ranges of the engine.
//  2. Each replica with keys in a lost range is kLost, and is rebuilt on its own when its leader
//     permits that. Lost ranges that belong to no replica are deleted.
//
// Where the leader does not help, PeerRepair completes either phase.
//
// The engine stores the lost ranges, and everything else is rediscovered, so a restart at any point
// continues the repair. Methods run on `Deps::executor` unless they say otherwise.
class DamageRepair {
 public:
  struct ReplicaInfo {
    // False if the region has no replica here, or one that is empty or has stopped.
    bool has_data = false;
    bool is_leader = false;
    // Why the replica must be rebuilt even if the engine reports no damage. Usually empty.
    std::string defect = {};
    std::shared_ptr<const Region> region = {};  // It is set if `has_data` is.
  };
  // The references outlive the repair.
  struct Deps {
    engine::KvEngine& engine;
    Executor& executor;  // May block on the engine.
    const Clock& clock;
    Logger& logger;
    // Runs its argument with exclusive access to the store's region map.
    std::function<void(const std::function<void(RegionMap&)>&)> with_regions;
    std::function<ReplicaInfo(RegionId)> inspect;
    std::function<void(RegionId, DataState)> set_state;
    std::function<void(const Status&)> on_failure;
    Executor* scrub_executor = nullptr;  // Verifies the engine's files. Defaults to `executor`.
    admission::BackgroundPacer* pacer = nullptr;  // If it is set, it paces the periodic steps.
    PeerAccess peers = {};
  };

  explicit DamageRepair(Deps deps);

  // Starts periodic scrubbing. Call it once, on any thread, before messages can create replicas.
  void Start();
  // Reports that the region's replica has a defect; see ReplicaInfo. Called on any thread.
  void OnDefect(RegionId region);
  // Reports that the region's leader has confirmed an intact copy. Called on any thread.
  void OnIntactCopy(RegionId region);
  // Runs `task` if the region has been scrubbed and no damage overlaps it. The first call only
  // starts the scrub, so the caller must ask again. Called on any thread.
  void RunIfIntact(std::shared_ptr<const Region> region, Task task);
  // Called on any thread.
  void OnPieceMessage(StoreId from, PieceMessage message);

  // Deletes the data of a stopped replica, then runs `done`. Waits until the damaged SSTs that
  // block the deletion are dropped, but not for readers, whose reads then fail.
  void Discard(RegionId region, std::vector<DataRange> ranges, Task done);
  // Takes over data that cannot be deleted now because of damage. The caller may forget them once
  // it has flushed the engine. May also be called before Start().
  Status Abandon(RegionId region, const std::vector<DataRange>& ranges);

  // Returns one line for each piece of damage that has not been repaired yet. Called on any thread.
  std::vector<std::string> Describe() const;

 private:
  struct Deletion {
    std::vector<DataRange> ranges = {};
    // The line for Describe(), if any.
    std::string what = {};
    Task done = {};
  };

  void Scrub();
  // Starts a step of the engine's scrubber, or another one after the current one.
  void FindDamage();
  void OnDamageFound(std::vector<engine::Damage> found);
  void ScheduleAdvance();
  // Takes every step that is possible now, unless it must wait for the scrubber.
  void Advance();
  Status DropSsts();
  bool MayDrop(const engine::Damage& sst);
  // The keys of an SST can span the unused keys between the ranges of replicas.
  Status DiscardRangesWithoutUserKeys();
  void ReserveUnownedRanges();
  Status RunDeletions();
  Status Delete(const std::vector<DataRange>& ranges);
  void PublishStates();
  // Returns the lost ranges and those of the known damage.
  std::vector<engine::UnreadableRange> Unreadable() const;
  // Returns the regions that may have keys in `range`.
  std::vector<RegionId> OwnersOf(const engine::UnreadableRange& range) const;

  const Deps deps_;
  RegionScrubber scrubber_;
  PeerRepair peer_repair_;
  std::vector<engine::Damage> ssts_;  // The damaged SSTs that the engine last reported.
  // When each region's leader last confirmed an intact copy.
  std::map<RegionId, Instant> confirmed_;
  // The regions that have a defect, or were last told a state other than kIntact.
  std::set<RegionId> watched_;
  std::list<Deletion> deletions_;
  // Keys without a replica are claimed under ids like this one while they are deleted, so that no
  // snapshot is installed there meanwhile. It counts down, far above the ids of real regions.
  std::uint64_t next_placeholder_ = std::numeric_limits<std::uint64_t>::max();
  bool is_advance_scheduled_ = false;
  // The scrub steps that are running or requested, at most two. Until they end, `ssts_` may lack
  // damage that a read has met.
  int pending_scrubs_ = 0;

  mutable Mutex mutex_;
  std::vector<std::string> lines_ GUARDED_BY(mutex_);  // The result of Describe().
};

}  // namespace rutile::store
