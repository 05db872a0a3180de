#include "store/lifecycle/membership_exchange.h"

#include <set>

#include "store/peer_message.h"

namespace rutile::store {

void MembershipExchange::QueryStore(StoreId store, RegionId region) {
  transport_.Send(store, Encode(MembershipQuery{.region = region, .peer = {}}));
}

void MembershipExchange::QueryAll(RegionId region, PeerId peer,
                                  const std::vector<StoreId>& stores) {
  // The stores that the peer knows may all have left the group. An uninitialized peer knows none.
  std::set<StoreId> all(stores.begin(), stores.end());
  if (known_stores_) {
    for (const StoreId store : known_stores_()) all.insert(store);
  }
  for (const StoreId store : all) {
    if (store == self_) continue;
    transport_.Send(store, Encode(MembershipQuery{.region = region, .peer = peer}));
  }
}

void MembershipExchange::Reply(StoreId to, RegionId region, PeerId peer) {
  const Region known = registry_.LastKnownDescriptor(region);
  if (!known.IsUninitialized()) SendDescriptor(to, peer, known);
}

void MembershipExchange::SendDescriptor(StoreId to, PeerId peer, const Region& descriptor) {
  transport_.Send(to, Encode(MembershipUpdate{.to = peer, .region = descriptor}));
}

void MembershipExchange::RequestProof(StoreId store, RegionId region,
                                      const raft::Message& from_leader) {
  const raft::Message read{.type = raft::MessageType::kReadIndex,
                           .from = from_leader.to,
                           .to = from_leader.from,
                           .term = from_leader.term,
                           .read = proof_id_};
  transport_.Send(store, Encode(region, read, /*promise_epoch=*/0));
}

bool MembershipExchange::IsProof(const raft::Message& message) const {
  return message.type == raft::MessageType::kReadIndexReply && message.read == proof_id_ &&
         !message.read_index.IsZero();
}

}  // namespace rutile::store
