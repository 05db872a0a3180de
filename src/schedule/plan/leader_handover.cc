#include "schedule/plan/leader_handover.h"

#include <cstddef>
#include <utility>

namespace rutile::schedule {
namespace {

// All nodes are heard of once a second.
constexpr Duration kMissed = Seconds(3);
// Longer than it takes while all is well.
constexpr Duration kHandoverTimeout = Seconds(2);
// Begun at once: each has the others write down the locks that are in this node's memory.
constexpr std::size_t kMost = 128;

}  // namespace

std::vector<Handover> LeaderHandover::Next(StoreId self, const std::vector<store::GateState>& gates,
                                           const std::vector<placement::StoreStatus>& stores,
                                           Instant now) {
  std::map<StoreId, std::size_t> given;  // To those who may lead.
  store::DiskCondition own_disk = store::DiskCondition::kHealthy;
  for (const placement::StoreStatus& store : stores) {
    if (store.info.id == self) own_disk = store.news.disk;
  }
  std::map<StoreId, store::DiskCondition> disks;
  for (const placement::StoreStatus& store : stores) {
    if (!CanTakeLeadership(store.news.disk, own_disk)) continue;
    disks[store.info.id] = store.news.disk;
    const bool is_up = store.silent_for && *store.silent_for <= kMissed && !store.news.is_stopping;
    if (is_up && Serves(store.state) && store.info.id != self) given[store.info.id] = 0;
  }
  std::erase_if(begun_, [now](const auto& begun) { return now - begun.second > kHandoverTimeout; });
  const auto rank = [&](StoreId store) { return std::pair(disks[store], given[store]); };
  std::vector<Handover> handovers;
  for (const store::GateState& gate : gates) {
    if (!gate.is_leader || begun_.contains(gate.region->id)) continue;
    if (handovers.size() == kMost) break;
    const store::Peer* best = nullptr;
    for (const store::Peer& peer : gate.region->peers) {
      if (peer.role != store::PeerRole::kVoter || !given.contains(peer.store)) continue;
      if (best == nullptr || rank(peer.store) < rank(best->store)) best = &peer;
    }
    if (best == nullptr) continue;
    ++given[best->store];
    begun_[gate.region->id] = now;
    handovers.push_back({.region = gate.region->id, .to = best->id});
  }
  return handovers;
}

}  // namespace rutile::schedule
