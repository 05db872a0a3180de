#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "raft/types.h"
#include "store/admin/merge.h"
#include "store/peer_message.h"
#include "store/region/region.h"

namespace rutile::store {

class Replica;

// What a replica asks of the store. Called on the replica's executor.
class ReplicaHost {
 public:
  virtual ~ReplicaHost() = default;
  virtual void Send(StoreId to, std::string message) = 0;
  virtual void SendSnapshot(RegionId region, PeerId from, const Peer& to, Term term) = 0;
  // It would do `to` no good any more. OnSnapshotSent() follows if it was on its way.
  virtual void DropSnapshot(RegionId region, PeerId to) = 0;
  // The engine or the log failed. Any thread.
  virtual void OnFailure(const Status& status) = 0;
  // Leader, term or members of the region have changed.
  virtual void OnStateChanged(const Replica& replica) = 0;
  // The region's descriptor has changed, and the engine has all that it says. `parts` were split
  // off from it, and are there as regions of their own; `leads`: from here.
  virtual void OnRegionApplied(const Region& region, const std::vector<Region>& parts,
                               bool leads) = 0;
  // What the region was when it had the epoch `known`, as far as that is here: itself, and what was
  // split off since.
  virtual std::vector<Region> PartsSince(const RegionEpoch& known, const Region& region) const = 0;
  // Of earlier splits: whoever leads what was left leads these, too, where nobody does yet.
  virtual void LeadParts(const std::vector<RegionId>& parts) = 0;
  // Asked until it is made: the source has stopped or is gone, and its keys are the target's.
  virtual Room MakeRoom(const Growth& growth) = 0;
  virtual void OnAbsorbed(const Region& source) = 0;  // See ApplyQueue::Callbacks. Any thread.
  // Whether the target's replica here may still come to absorb the source by its log.
  virtual bool AwaitsSource(const Freeze& freeze) const = 0;
  // What the store's ReadAdmission says; on the replica's executor. Empty: nobody is there to.
  virtual std::string AdmitRead(RegionId region, std::string_view question) = 0;
  // The replica takes no further part in its region.
  virtual void OnReplicaStopped(const Replica& replica) = 0;
  // Tells `peer` on store `to`, which does not know that it was removed.
  virtual void SendNews(StoreId to, PeerId peer, const Region& region) = 0;
  // Asks stores, which had members at least once, whether `self` is a member still.
  virtual void AskMembers(RegionId region, PeerId self, const std::vector<StoreId>& stores) = 0;
  // The replica cannot apply its log any more, because of damaged data.
  virtual void OnStuck(RegionId region) = 0;
  // Nothing of this replica is at work any more: it gives up its log and its data, and another
  // takes its place that begins with `state`.
  virtual void OnStartsOver(const Region& applied, PeerId self, const raft::HardState& state) = 0;
  // Nothing of this replica is at work any more, and nothing will be: what it has on disk may be
  // destroyed. `last` is the newest descriptor that it knows; `is_removed`: whatever that says.
  virtual void OnRetired(PeerId self, const Region& applied, const Region& last,
                         bool is_removed) = 0;
};

}  // namespace rutile::store
