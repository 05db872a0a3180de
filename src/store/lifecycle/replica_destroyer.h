#pragma once

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "raft/types.h"
#include "store/apply/state_machine.h"
#include "store/lifecycle/replica_registry.h"
#include "store/region/region.h"
#include "store/region/tombstone.h"
#include "store/repair/damage_repair.h"
#include "store/snapshot/snapshot_manager.h"
#include "store/store_deps.h"
#include "wal/log_streams.h"

namespace rutile::store {

// Removes what a stopped replica has on disk, in an order that is crash-safe.
//
// A replica is destroyed in four steps, each durable before the next begins: the tombstone is
// written; the data and the descriptor are deleted; the Raft log is deleted; the snapshot
// files are deleted. A crash before the first step leaves the replica intact, and it learns again
// that it was removed. After a later crash, the tombstone tells the next start what to clean up.
// The replica is unregistered only at the end.
//
// A replica that is wiped for re-replication keeps its peer id and its hard state. Its log is reset
// first, and then its data are deleted, with the descriptor last. After a crash in between, the
// next start finds a descriptor beside an empty log and deletes the rest.
//
// The replica must have finished all its work before either begins, so that none of its writes can
// follow the deletion.
//
// The work runs on the background executor, except that data are deleted on a blocking one and
// snapshot files on a maintenance one. Each group of methods says where it may be called.
class ReplicaDestroyer {
 public:
  // The references outlive the destroyer.
  struct Deps {
    const StoreOptions& options;
    const StoreDeps& store;
    wal::LogStreams& logs;
    ReplicaRegistry& registry;
    SnapshotManager& snapshots;
    DamageRepair& repair;
    std::function<void(const Status&)> on_failure;
  };

  explicit ReplicaDestroyer(Deps deps) : deps_(std::move(deps)) {}

  // --- Any thread.

  // Destroys a replica that has stopped permanently. ReplicaHost::OnRetired() describes the other
  // parameters.
  void Destroy(const Replica& replica, PeerId self, const Region& applied, const Region& last,
               bool is_removed);
  // Deletes the log and the files of a merge source, whose data now belong to the target.
  void DestroyMergeSource(const Region& source);
  // Deletes the data of a split child that got no replica on this store, and then releases its key
  // range in the registry.
  void DestroyOrphan(const Region& child);
  // Deletes the entries and the data of a stopped replica, which stays registered. `done` runs on
  // the background executor, unless the store stops or fails first.
  void Wipe(const Region& applied, PeerId self, const raft::HardState& state, Task done);
  // Replaces the peer's log by an empty one with `state`. `done` runs on the background executor
  // when that is durable.
  void ResetLog(RegionId region, PeerId self, const raft::HardState& state, Task done);

  // --- Single steps, for the background executor and for recovery at startup.

  // Stops the snapshots and the compaction filter that work on the region's data.
  void StopDataUsers(RegionId region);
  // Durably deletes the ranges and the descriptor. DamageRepair takes over ranges that cannot be
  // deleted because of a damaged SST.
  Status DeleteOrAbandonData(RegionId region, const std::vector<DataRange>& ranges);
  // Deletes the log and the files of a replica whose data are gone, and then unregisters it.
  void FinishDestroy(RegionId region, PeerId self, std::optional<Tombstone> tombstone = {});
  // Deletes the peer's Raft log. `done` runs on the log's executor.
  void DeleteLog(RegionId region, PeerId self, Task done);

 private:
  // The state of one Destroy() call, which is passed from step to step.
  struct Job {
    RegionId region = {};
    PeerId self = {};
    // This is unset for a peer that never had data, so that the peer can be created again.
    std::optional<Tombstone> tombstone = {};
    std::vector<DataRange> ranges = {};
  };

  Executor& background() const { return *deps_.store.executors.background; }
  // Writes the tombstone and deletes the data, on a blocking executor.
  void DestroyData(const Job& job);
  void Unregister(RegionId region, PeerId self, const std::optional<Tombstone>& tombstone);
  void WipeData(const Region& applied, Task done);
  Status DeleteData(RegionId region, const std::vector<DataRange>& ranges);
  void FailDestroy(RegionId region, Status status) const;

  const Deps deps_;
};

}  // namespace rutile::store
