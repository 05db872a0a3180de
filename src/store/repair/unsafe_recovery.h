#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "base/mutex.h"
#include "store/region/region.h"
#include "store/region/tombstone.h"
#include "store/repair/store_fence.h"
#include "store/store_deps.h"

namespace rutile::store {

class DamageRepair;
class Replica;
class ReplicaDestroyer;
class ReplicaRegistry;

// Carries out the steps of a recovery from the loss of a majority (docs/internals/recovery.md).
// They bypass Raft, so they are safe only for regions that can never elect a leader again. The
// caller decides which regions those are.
//
// A replica is replaced by stopping it and giving its data, in place, to new regions whose only
// member is on this store. One engine write holds the old tombstone and the new descriptors, so a
// crash leaves either the old replica or its successors.
//
// Thread-safe. No call blocks; pending() tells when the work that was accepted has finished.
class UnsafeRecovery {
 public:
  // The references outlive the recovery.
  struct Deps {
    const StoreOptions& options;
    const StoreDeps& store;
    ReplicaRegistry& registry;
    ReplicaDestroyer& destroyer;
    DamageRepair& repair;
    std::function<void(const Status&)> on_failure;
  };

  explicit UnsafeRecovery(Deps deps) : deps_(std::move(deps)) {}

  Status LoadFence() { return fence_.Load(deps_.store.engine); }  // Blocks; before Start().
  const StoreFence& fence() const { return fence_; }
  // See StoreFence::Update(). `done` runs when the change is durable.
  void Fence(std::set<StoreId> stores, bool is_recovering, UniqueFunction<void(Status)> done);

  // Makes the replica here the leader and only member of its group (see raft::Raft::ForceLeader).
  // `done` gets kFailedPrecondition if the group has a leader.
  void TakeOver(RegionId region, std::vector<std::string> first_commands,
                UniqueFunction<void(Status)> done);
  // Makes the replica here apply its whole log, committed or not. It does not begin to serve.
  void ForceCommit(RegionId region);
  // Removes the replica `peer`, if it still has `epoch`. `successors` take over its data in their
  // ranges, which must be in order and within its own. The rest of its data are deleted.
  Status Replace(RegionId region, PeerId peer, RegionEpoch epoch, std::vector<Region> successors);
  // Starts an empty region. Fails if a replica here has any of its keys.
  Status Create(const Region& region);

  // Returns whether no replica here owns, or is about to own, a key of the range.
  bool IsFree(const KeyRange& range) const;
  std::vector<Tombstone> Tombstones() const;
  // Returns whether tombstones were lost with the engine. If so, a vote request creates no replica
  // here.
  bool has_lost_tombstones() const {
    return deps_.options.engine_history != EngineHistory::kComplete;
  }
  // Returns the number of replacements and creations that have not finished.
  std::size_t pending();

  // The store calls this when a replica has stopped. Returns true if the replica has successors,
  // in which case the store must not destroy its data.
  bool TakeRetired(const std::shared_ptr<Replica>& replica, const Region& applied);

 private:
  struct Replacement {
    std::weak_ptr<Replica> replica = {};
    std::vector<Region> successors = {};
  };
  // A change that is ready to be written.
  struct Change {
    std::shared_ptr<Replica> old = {};  // Null if the successor is an empty region.
    Region applied = {};
    std::vector<Region> successors = {};
  };

  Executor& executor() const;
  Status CheckNew(const Region& region) const;
  void Enqueue(Change change);
  // Writes all ready changes with one flush, then starts their regions.
  void WriteReady();
  Status Prepare(const Change& change, engine::WriteBatch* batch);
  Status Start(const Change& change);

  const Deps deps_;
  StoreFence fence_;
  Mutex mutex_;  // It is never held while the registry's mutex is taken.
  std::map<RegionId, Replacement> replacements_ GUARDED_BY(mutex_);
  std::vector<Change> ready_ GUARDED_BY(mutex_);
  std::size_t unfinished_ GUARDED_BY(mutex_) = 0;  // Changes that are ready or being written.
};

}  // namespace rutile::store
