#include "store/region/peer_addresses.h"

#include <algorithm>
#include <set>

#include "store/admin/membership.h"

namespace rutile::store {

void PeerAddresses::Learn(const Region& region) {
  for (const Peer& peer : region.peers) Learn(peer.id, peer.store);
}

void PeerAddresses::Learn(const LogSlice& slice) {
  for (const Entry& entry : slice.entries) {
    if (entry.type != EntryType::kConfig) continue;
    for (const Peer& peer : NewPeersOf(entry.payload.view())) Learn(peer.id, peer.store);
  }
}

void PeerAddresses::Learn(PeerId peer, StoreId store) {
  if (peer.IsZero() || store.IsZero()) return;
  const auto found = std::ranges::find(known_, peer, &Address::peer);
  if (found == known_.end()) return known_.push_back({.peer = peer, .store = store});
  found->store = store;
}

void PeerAddresses::PruneRemoved(const Region& region) {
  erase_if(known_, [&](const auto& known) { return region.HasRemoved(known.peer); });
}

std::optional<Peer> PeerAddresses::Find(PeerId peer) const {
  const auto found = std::ranges::find(known_, peer, &Address::peer);
  if (found == known_.end()) return std::nullopt;
  return Peer{.id = peer, .store = found->store};
}

std::vector<StoreId> PeerAddresses::Stores() const {
  std::set<StoreId> stores;
  for (const auto& [peer, store] : known_) stores.insert(store);
  return {stores.begin(), stores.end()};
}

}  // namespace rutile::store
