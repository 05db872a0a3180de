#include "schedule/plan/leader_handover.h"

#include <cstddef>
#include <tuple>
#include <utility>

namespace rutile::schedule {
namespace {

// Stores send a heartbeat every second. One that has missed a few is not a target.
constexpr Duration kMaxHeartbeatAge = Seconds(3);
// A transfer normally takes less time than this.
constexpr Duration kHandoverTimeout = Seconds(2);
// Limits the transfers of one call, because each first replicates the region's in-memory
// pessimistic locks.
constexpr std::size_t kMaxHandovers = 128;

}  // namespace

std::vector<Handover> LeaderHandover::Next(StoreId self,
                                           const std::vector<store::LeaseState>& replicas,
                                           const std::vector<placement::StoreStatus>& stores,
                                           Instant now, const LeaderRank& leader_rank) {
  std::map<StoreId, std::size_t> assigned;  // The number of transfers to each eligible store.
  store::DiskCondition own_disk = store::DiskCondition::kHealthy;
  for (const placement::StoreStatus& store : stores) {
    if (store.info.id == self) own_disk = store.heartbeat.disk;
  }
  std::map<StoreId, store::DiskCondition> disks;
  for (const placement::StoreStatus& store : stores) {
    if (!CanTakeLeadership(store.heartbeat.disk, own_disk)) continue;
    disks[store.info.id] = store.heartbeat.disk;
    const bool is_up = store.heartbeat_age && *store.heartbeat_age <= kMaxHeartbeatAge &&
                       !store.heartbeat.is_stopping;
    if (is_up && IsServing(store.state) && store.info.id != self) assigned[store.info.id] = 0;
  }
  std::erase_if(started_at_,
                [now](const auto& entry) { return now - entry.second > kHandoverTimeout; });
  std::vector<Handover> handovers;
  for (const store::LeaseState& replica : replicas) {
    if (!replica.is_leader || started_at_.contains(replica.region->id)) continue;
    if (handovers.size() == kMaxHandovers) break;
    const auto rank = [&](StoreId store) {
      return std::tuple(disks[store], leader_rank ? -leader_rank(*replica.region, store) : 0,
                        assigned[store]);
    };
    const store::Peer* best = nullptr;
    for (const store::Peer& peer : replica.region->peers) {
      if (peer.role != store::PeerRole::kVoter || !assigned.contains(peer.store)) continue;
      if (best == nullptr || rank(peer.store) < rank(best->store)) best = &peer;
    }
    if (best == nullptr) continue;
    ++assigned[best->store];
    started_at_[replica.region->id] = now;
    handovers.push_back({.region = replica.region->id, .to = best->id});
  }
  return handovers;
}

}  // namespace rutile::schedule
