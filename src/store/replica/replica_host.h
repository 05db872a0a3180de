#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "env/env.h"
#include "raft/types.h"
#include "store/admin/merge.h"
#include "store/peer_message.h"
#include "store/region/region.h"

namespace rutile::store {

class Replica;

// The interface through which a replica uses its store. Methods are called on the replica's
// executor unless they are marked "any thread".
class ReplicaHost {
 public:
  virtual ~ReplicaHost() = default;
  virtual void Send(StoreId to, std::string message) = 0;
  virtual void SendSnapshot(RegionId region, PeerId from, const Peer& to, Term term) = 0;
  // Cancels a snapshot that is no longer useful to `to`. Replica::OnSnapshotSent() follows if it
  // was in transit.
  virtual void DropSnapshot(RegionId region, PeerId to) = 0;
  // Reports a failure of the engine or the log. Any thread.
  virtual void OnFailure(const Status& status) = 0;
  // Reports that the replica has published its state. See ActivityLog::RecordOnce().
  virtual void OnActive(RegionId region, std::uint64_t* recorded_in) = 0;
  // Reports that the region's leader, term or members have changed.
  virtual void OnStateChanged(const Replica& replica) = 0;
  // Reports that a new descriptor has been applied to the engine. `children` were split off from
  // the region and are in the engine as regions of their own. `leads` is true if this replica is
  // the leader.
  virtual void OnRegionApplied(const Region& region, const std::vector<Region>& children,
                               bool leads) = 0;
  // Returns the regions on this store that make up what `region` was in the epoch `known`: the
  // region itself and those that were split off since.
  virtual std::vector<Region> RegionsSplitSince(const RegionEpoch& known,
                                                const Region& region) const = 0;
  // Starts elections in those `children` of an earlier split that have no leader yet. The parent's
  // new leader calls this.
  virtual void CampaignInChildren(const std::vector<RegionId>& children) = 0;
  // A merge target calls the first of these, and its source the second. See MergeHandover.
  virtual void AcquireRange(RangeExpansion expansion, Executor& executor,
                            UniqueFunction<void(RangeTransfer)> done) = 0;
  virtual void OnMergeSourceStopped(RegionId target, RangeTransfer result) = 0;
  virtual void OnMergeCommitted(const Region& source) = 0;  // See ApplyListener. Any thread.
  // Returns whether the target's replica on this store may still commit `merge` from its log.
  virtual bool IsAwaitingMergeSource(const PendingMerge& merge) const = 0;
  // Returns the response of the store's ReadAdmission to `request`, or an empty string if there is
  // no ReadAdmission.
  virtual std::string AdmitRead(RegionId region, std::string_view request) = 0;
  // Reports that the replica no longer takes part in its region.
  virtual void OnReplicaStopped(const Replica& replica) = 0;
  // Sends `region` to `peer` on store `to`, which does not know that it was removed.
  virtual void NotifyRemovedPeer(StoreId to, PeerId peer, const Region& region) = 0;
  // Asks `stores`, which have or had peers of the region, whether `self` is still a member.
  virtual void QueryMembership(RegionId region, PeerId self,
                               const std::vector<StoreId>& stores) = 0;
  // Reports that corrupt data keeps the replica from applying its log.
  virtual void OnStuck(RegionId region) = 0;
  // Reports that a replica that is to be rebuilt has nothing in flight. The store discards its log
  // and data, and replaces it with an empty replica that starts with `state`.
  virtual void OnReadyToRebuild(const Region& applied, PeerId self,
                                const raft::HardState& state) = 0;
  // Reports that a retired replica has nothing in flight, so that its log and data may be
  // destroyed. `last` is the newest descriptor that it knows. If `is_removed` is set, the peer was
  // removed regardless of what `last` says.
  virtual void OnRetired(PeerId self, const Region& applied, const Region& last,
                         bool is_removed) = 0;
};

}  // namespace rutile::store
