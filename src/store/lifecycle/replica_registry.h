#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "store/admin/merge.h"
#include "store/admin/merge_handover.h"
#include "store/lifecycle/activity_log.h"
#include "store/lifecycle/replica_map.h"
#include "store/lifecycle/replica_runtime.h"
#include "store/lifecycle/uninitialized_peers.h"
#include "store/log/log_metrics.h"
#include "store/peer_message.h"
#include "store/read/read_delegate.h"
#include "store/region/region.h"
#include "store/region/region_map.h"
#include "store/region/tombstone.h"
#include "store/repair/damage_repair.h"
#include "store/store_deps.h"
#include "store/traffic.h"

namespace rutile::store {

// The in-memory record of the peers on a store: their replicas, the key ranges that they own, the
// peers that have no replica yet, and the tombstones of those that are gone. It corresponds to
// TiKV's StoreMeta and router.
//
// Every method that changes the record is one atomic step, which preserves these invariants:
//
//  1. A region has at most one replica. A retired replica stays registered until nothing of it is
//     left on disk, so a later peer of the region never meets its log, data or files.
//  2. A key belongs to at most one region. In a split, a merge or an unsafe recovery, keys pass
//     directly from one owner to the next, so no third region can claim them in between.
//  3. No message or split creates a peer whose id is at or below its region's tombstone.
//
// The registry writes nothing to disk and sends nothing. It returns what the caller must do next.
//
// Thread-safe. One mutex guards everything, except that finding an existing replica does not need
// it. Replicas are constructed while it is held, but they are never waited for.
// NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): the shards are aligned on purpose.
class ReplicaRegistry {
 public:
  // The references outlive the registry. `boundaries` is updated with every change to the key
  // ranges.
  ReplicaRegistry(const StoreOptions& options, const Clock& clock, ReplicaRuntime& runtime,
                  std::shared_ptr<RegionBoundaries> boundaries);

  // --- Startup and shutdown.

  struct Contents {
    ReplicaMap& replicas;
    RegionMap& ranges;
    UninitializedPeers& uninitialized;
    std::map<RegionId, Tombstone>& tombstones;
  };
  // Lets `load` fill the empty registry. The mutex is held throughout, because a replica that
  // resumes a snapshot install may call its host before the other replicas are registered.
  Status Load(const std::function<Status(const Contents&)>& load);
  // Starts the loaded replicas. From now on, messages may create peers.
  void Start();
  // From now on, Find() returns null and no replica is created.
  void Stop();
  bool is_stopped() const { return stopped_; }

  // --- Lookup.

  // Returns null if the region has no replica here. The caller may use the replica for as long as
  // it holds it. The replica may retire meanwhile, and then rejects requests.
  std::shared_ptr<Replica> Find(RegionId region) const;
  std::optional<LeaseState> GetLeaseState(RegionId region) const;
  // Returns up to `limit` states in the order of region ids. It releases the mutex between batches.
  std::vector<LeaseState> ListLeaseStates(RegionId after, std::size_t limit) const;
  // Visits all replicas with the mutex held. `visit` must not block or call the registry.
  void ForEach(const std::function<void(const std::shared_ptr<Replica>&)>& visit) const;
  // Does not count the placement group.
  std::size_t CountReplicas() const;
  // Returns the descriptor of the region's replica, or else that of its tombstone. The result has
  // no peers if there is neither.
  Region LastKnownDescriptor(RegionId region) const;
  std::vector<Tombstone> Tombstones() const;
  // Returns true if the region has a replica or a tombstone here.
  bool WasUsed(RegionId region) const;
  // Returns true if no other region owns any key of `region`.
  bool IsRangeFree(const Region& region) const;
  // Runs `use` on the key ranges with the mutex held. `use` must not block or call the registry.
  void WithRanges(const std::function<void(RegionMap&)>& use);

  // --- Activity.

  ActivityLog& activity() { return activity_; }
  // Visits only the replicas that contributed to the last result or have been active since.
  LogTotals SumLogs();
  // Queues all replicas to be woken from hibernation.
  void WakeAll();
  // Takes the mutex only for the replica's first request since TakeRequests().
  void CountRequest(Replica& replica);
  // Returns the number of requests since the last call, for each region that had any.
  std::map<RegionId, std::uint64_t> TakeRequests();
  // These two work likewise for the data that the requests read and write.
  void CountTraffic(Replica& replica, const Traffic& traffic);
  std::map<RegionId, Traffic> TakeTraffic();
  // Counts a change of a replica's leader, term or descriptor.
  void CountChange() { changes_.fetch_add(1, std::memory_order_release); }
  std::uint64_t changes() const { return changes_.load(std::memory_order_acquire); }
  // Records whether `replica` leads its region. The placement group is ignored.
  void UpdateLeadership(const Replica& replica);
  std::vector<LeaseState> ListLeaderLeaseStates() const;
  std::size_t CountLeaders() const;

  // --- Uninitialized peers. UninitializedPeers describes the steps.

  enum class Delivery : std::uint8_t {
    kDropped,     // The store is not running, or the region has a replica by now.
    kTombstoned,  // The addressed peer was destroyed.
    kHeld,        // The caller should call DecideUninitialized().
  };
  Delivery HoldMessage(StoreId from, RaftEnvelope envelope);
  // Returns whether a peer without a replica has a tombstone, or is an uninitialized peer already.
  bool KnowsAbsentPeer(RegionId region, PeerId peer) const;
  bool LearnDescriptor(Region descriptor);
  UninitializedPeers::Decision DecideUninitialized(RegionId region, bool may_query);
  // Forgets idle peers, and returns those that have a log and still wait for their data.
  std::vector<std::pair<RegionId, PeerId>> PollUninitialized();

  // A registered replica that the caller must start.
  struct NewReplica {
    std::shared_ptr<Replica> replica = {};
    // The replica that it replaces, if any. It is returned so that it is freed outside the mutex.
    std::shared_ptr<Replica> replaced = {};
    // The record that was kept for the peer while it had no replica, if there was one.
    std::optional<UninitializedPeer> peer = {};
  };
  // Registers a replica that waits for a snapshot. Unless `recovered` is fresh, it replaces the
  // region's current replica, which must have stopped. The result is empty if none was created.
  Result<NewReplica> CreateEmpty(const Region& region, PeerId self,
                                 const RecoveredReplica& recovered);
  // Returns true if the replica of `region` may install a snapshot with this descriptor. A replica
  // without data also gets the snapshot's keys.
  bool ClaimForSnapshot(RegionId region, const Region& descriptor);

  // --- Splits and merges.

  struct SplitResult {
    std::vector<NewReplica> created = {};
    // These children get no replica from the split. The caller must delete their data, and then
    // call ReleaseOrphanedRange().
    std::vector<Region> orphaned = {};
  };
  // Gives `region` the keys of its newly applied descriptor, and creates the `children` that were
  // split off from it, if any.
  Result<SplitResult> ApplyDescriptor(const Region& region, const std::vector<Region>& children);
  void ReleaseOrphanedRange(RegionId child);
  // Returns `region` and its neighbors here that were split off after the epoch `known`.
  std::vector<Region> RegionsSplitSince(const RegionEpoch& known, const Region& region) const;
  MergeHandover& handover() { return handover_; }
  // These two are steps of MergeHandover. The first unregisters a source that has stopped, and
  // gives its keys to the target. The second is for a target that gets all its data from a
  // snapshot. It returns false while another region owns some of the keys. Those of the source then
  // pass to the target as soon as the source is removed.
  void ReplaceMergeSource(const Region& source, const Region& target);
  bool ClaimMergedRange(const Region& target);
  // Returns true if the target's replica here may still commit the merge from its own log.
  bool MayCommitMerge(const PendingMerge& merge) const;

  // --- Removal and repair.

  // Unregisters a replica of which nothing is left on disk. Returns it, or null if there was none.
  std::shared_ptr<Replica> Remove(RegionId region, const std::optional<Tombstone>& tombstone);
  // Creates the single-peer regions of an unsafe recovery. If `tombstone` is set, they replace the
  // replica of `old`. The caller must start them. Returns none if the store has stopped.
  Result<std::vector<std::shared_ptr<Replica>>> CreateSuccessors(
      RegionId old, const std::optional<Tombstone>& tombstone,
      const std::vector<Region>& successors);
  // Records that the replica failed a consistency check at index `at`.
  void MarkInconsistent(RegionId region, Index at);
  DamageRepair::ReplicaInfo Inspect(RegionId region) const;
  // Returns true if some peer has a log and has not got its data back yet.
  bool IsRebuilding() const;

 private:
  bool IsTombstoned(RegionId region, PeerId peer) const REQUIRES(mutex_);
  // The result is empty if the child must not get a replica from the split.
  Result<NewReplica> CreateChild(const Region& child) REQUIRES(mutex_);

  const StoreOptions& options_;
  ReplicaRuntime& runtime_;
  MergeHandover handover_{*this};  // It is told of every change to the ranges and the replicas.
  std::atomic<std::uint64_t> changes_ = 0;
  ActivityLog activity_;

  mutable Mutex mutex_;
  ReplicaMap replicas_;  // The mutex guards it, except for Share().
  // The regions whose request counters have become nonzero since the last TakeRequests().
  std::vector<RegionId> requested_ GUARDED_BY(mutex_);
  // The regions that have had traffic since the last TakeTraffic().
  std::vector<RegionId> with_traffic_ GUARDED_BY(mutex_);
  // The regions whose replicas last reported that they lead.
  std::set<RegionId> led_ GUARDED_BY(mutex_);
  // The regions that contributed to the last SumLogs(), and its cursor in `activity_`.
  std::set<RegionId> in_log_totals_ GUARDED_BY(mutex_);
  std::uint64_t log_totals_cursor_ GUARDED_BY(mutex_) = 0;
  // Also has ranges without a replica: those whose replica is about to be created, and those whose
  // data are being deleted.
  RegionMap ranges_ GUARDED_BY(mutex_);
  UninitializedPeers uninitialized_ GUARDED_BY(mutex_);
  std::map<RegionId, Tombstone> tombstones_ GUARDED_BY(mutex_);
  // The index of each region's failed consistency check. It applies until a snapshot at or after
  // that index is installed.
  std::map<RegionId, Index> inconsistent_at_ GUARDED_BY(mutex_);
  bool started_ GUARDED_BY(mutex_) = false;
  std::atomic<bool> stopped_ = false;  // It is set under the mutex.
};

}  // namespace rutile::store
