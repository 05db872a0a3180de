#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/status.h"
#include "raft/types.h"
#include "store/lifecycle/membership_exchange.h"
#include "store/lifecycle/replica_destroyer.h"
#include "store/lifecycle/replica_registry.h"
#include "store/lifecycle/replica_runtime.h"
#include "store/liveness/store_heartbeat.h"
#include "store/peer_message.h"
#include "store/region/region.h"
#include "store/store_deps.h"

namespace rutile::store {

// Creates and starts the replicas that join a running store. There are three cases:
//
//  - A message arrives for a peer that is not here. The peer stays uninitialized until its key
//    range is known (see UninitializedPeers), and then gets an empty replica.
//  - A split is applied, and its children get replicas for the data that are already here.
//  - A replica discards its damaged data, and an empty one takes its place to be re-replicated.
//
// ReplicaRegistry makes each decision atomically. This class does what follows outside the
// registry's mutex: it sends queries, prepares the log, starts the replica, and delivers the
// message that was held for it.
//
// Thread-safe.
class ReplicaCreator {
 public:
  // The references outlive the creator.
  struct Deps {
    const StoreOptions& options;
    Logger& logger;
    StoreLiveness& liveness;
    ReplicaRuntime& runtime;
    ReplicaRegistry& registry;
    ReplicaDestroyer& destroyer;
    MembershipExchange& membership;
    std::function<void(const Status&)> on_failure;
  };

  explicit ReplicaCreator(Deps deps) : deps_(std::move(deps)) {}

  // Handles a message for a peer that has no replica here. `current` is the replica of another peer
  // of the same region, or null.
  void OnMessageForAbsentPeer(StoreId from, Replica* current, RaftEnvelope envelope);
  // Handles a descriptor that another store has reported for a region without a replica.
  void OnDescriptor(Region descriptor);
  // Forgets idle uninitialized peers, and asks for the descriptors of those that have a log, since
  // their groups may never send them a message. The store calls it periodically.
  void PollUninitialized();

  // Registers a newly applied descriptor, and starts the `children` that were split off from the
  // region. `leads` says that the parent's leader is on this store.
  void OnRegionApplied(const Region& region, const std::vector<Region>& children, bool leads);
  // Wipes a stopped replica and replaces it by an empty one that has the hard state `state`.
  void Recreate(const Region& applied, PeerId self, const raft::HardState& state);

 private:
  // Takes the next step for an uninitialized peer.
  void Advance(RegionId region, bool may_query);
  void Open(RegionId region, const UninitializedPeer& peer, bool has_range);
  // Starts an empty replica whose log has no entries and holds `state`.
  void StartWithHardState(RegionId region, PeerId self, const raft::HardState& state);
  void StartEmpty(const Region& region, PeerId self, const RecoveredReplica& recovered);

  const Deps deps_;
};

}  // namespace rutile::store
