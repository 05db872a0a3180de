#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "env/env.h"
#include "raft/types.h"
#include "store/lifecycle/replica_registry.h"
#include "store/region/region.h"

namespace rutile::store {

// Exchanges region descriptors with other stores, outside of Raft.
//
// A removed peer gets no more messages from its leader, and an uninitialized peer does not know its
// key range. Both send a MembershipQuery. Any store that has a replica or a tombstone of the region
// replies with a MembershipUpdate. The descriptor in it was applied somewhere, so it is committed.
//
// Such a descriptor may be outdated. A store that has lost its tombstones needs proof that a peer
// is still a member, and asks the leader for a read index on the peer's behalf. Only a leader that
// a quorum confirms grants one, and only to a member of its newest configuration.
//
// Thread-safe.
class MembershipExchange {
 public:
  // The references outlive the exchange. `known_stores` lists the cluster's stores; it may be null.
  // `proof_id` must differ between the store's processes.
  MembershipExchange(StoreId self, Transport& transport, const ReplicaRegistry& registry,
                     std::function<std::vector<StoreId>()> known_stores, raft::ReadId proof_id = {})
      : self_(self),
        transport_(transport),
        registry_(registry),
        known_stores_(std::move(known_stores)),
        proof_id_(proof_id) {}

  // Asks one store for the region's descriptor, on behalf of a peer that has no replica.
  void QueryStore(StoreId store, RegionId region);
  // Asks `stores` and all other known stores whether `peer` is still a member.
  void QueryAll(RegionId region, PeerId peer, const std::vector<StoreId>& stores);
  // Sends `peer` the last descriptor of `region` that this store knows, if it knows one.
  void Reply(StoreId to, RegionId region, PeerId peer);
  void SendDescriptor(StoreId to, PeerId peer, const Region& descriptor);

  // Asks the sender of a leader's message to prove that its addressee is a member.
  void RequestProof(StoreId store, RegionId region, const raft::Message& from_leader);
  // Returns whether `message` proves that its addressee was a member after this process started.
  bool IsProof(const raft::Message& message) const;

 private:
  const StoreId self_;
  Transport& transport_;
  const ReplicaRegistry& registry_;
  const std::function<std::vector<StoreId>()> known_stores_;
  const raft::ReadId proof_id_;
};

}  // namespace rutile::store
