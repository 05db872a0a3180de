#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/log_slice.h"
#include "raft/raft.h"
#include "store/liveness/store_heartbeat.h"
#include "store/region/peer_addresses.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::store {

// Holds one replica's view of its Raft group: its own identity, the applied region descriptor and
// the store of each peer.
//
// The descriptor lags behind the Raft configuration, which takes effect when it is appended. So
// addresses are also learned from log entries and from the senders of messages.
//
// Not thread-safe: owned by Replica and used on its executor. Only region_id() and self() may be
// called from any thread.
class GroupMembers {
 public:
  // `unapplied` are the log entries after the position at which `region` was applied.
  GroupMembers(Region region, PeerId self, const LogSlice& unapplied);

  RegionId region_id() const { return region_id_; }
  PeerId self() const { return self_; }
  const Region& region() const { return *region_; }
  const std::shared_ptr<const Region>& shared_region() const { return region_; }
  // Switches to a newly applied descriptor, and returns the previous one.
  std::shared_ptr<const Region> SetRegion(std::shared_ptr<const Region> region);
  // Returns the other peers of the older descriptor `before` that have been removed since.
  std::vector<Peer> RemovedSince(const Region& before) const;

  // --- Addresses.

  void Learn(const Peer& peer) { addresses_.Learn(peer.id, peer.store); }
  std::optional<Peer> Find(PeerId peer) const { return addresses_.Find(peer); }
  std::vector<StoreId> Stores() const { return addresses_.Stores(); }
  // Returns the NotLeader error for a client. It includes `leader` as a hint if that is another
  // known member.
  NotLeader NotLeaderError(PeerId leader) const;
  // Returns the error for a client whose proposal the Raft core has refused.
  RegionError RefusalError(raft::ProposeError refusal, const raft::Raft& raft) const;

  // --- Messages.

  // Returns whether `message` may be passed to the Raft core.
  bool Accepts(const raft::Message& message) const;
  // Learns addresses from a message that came from the store `from`, which is zero for a local
  // message. Returns true if the sender has been removed but still acts as a member, so that the
  // caller must notify it.
  bool OnMessage(StoreId from, const raft::Message& message);
  // Handles a descriptor that another store has applied. Returns true if it shows that this replica
  // is not needed, and otherwise learns its addresses.
  bool OnRemoteRegion(const Region& remote, const raft::Raft& raft);

  // --- Liveness.

  // Returns whether the peer's store is down or unknown.
  bool IsDown(PeerId peer, const StoreLiveness& liveness) const;
  bool AreAllUp(const StoreLiveness& liveness) const;
  // Returns whether this peer should campaign first when a leader is needed. All peers that see the
  // same live stores choose the same voter, and the choice varies from region to region.
  bool IsSuccessor(const StoreLiveness& liveness) const;

 private:
  const RegionId region_id_;
  const PeerId self_;
  std::shared_ptr<const Region> region_;  // Never null. Readers on other threads share it.
  PeerAddresses addresses_;               // Contains at least the peers of `region_`.
  // The last sender that `region_` has not removed, or zero. It saves reading the descriptor for
  // each append.
  PeerId checked_sender_ = {};
};

}  // namespace rutile::store
