#include "schedule/balance/peer_disks.h"

#include <cstddef>
#include <utility>

#include "schedule/balance/cluster_info.h"

namespace rutile::schedule {

using store::DiskCondition;

void PeerDisks::Update(const std::vector<placement::StoreStatus>& stores, StoreId self) {
  std::map<StoreId, Disk> unhealthy;
  for (const placement::StoreStatus& store : stores) {
    if (store.info.id == self) continue;
    // The last heartbeat of a disconnected store says nothing about the current state of its disk.
    if (store.heartbeat.disk == DiskCondition::kHealthy || store.heartbeat_age > kDisconnectedAfter)
      continue;
    unhealthy[store.info.id] = {.node = store.info.name, .condition = store.heartbeat.disk};
  }
  MutexLock lock(mutex_);
  unhealthy_ = std::move(unhealthy);
  has_unhealthy_.store(!unhealthy_.empty(), std::memory_order_relaxed);
}

bool PeerDisks::AreHealthy(const store::Region& region) const {
  MutexLock lock(mutex_);
  for (const store::Peer& peer : region.peers) {
    if (unhealthy_.contains(peer.store)) return false;
  }
  return true;
}

std::optional<store::DiskFull> PeerDisks::CheckQuorumSpace(const store::Region& region,
                                                           bool uses_reserve) const {
  if (!has_unhealthy_.load(std::memory_order_relaxed)) return std::nullopt;
  std::size_t voters = 0;
  std::size_t full = 0;
  store::DiskFull error;
  MutexLock lock(mutex_);
  for (const store::Peer& peer : region.peers) {
    if (peer.role != store::PeerRole::kVoter && peer.role != store::PeerRole::kIncomingVoter) {
      continue;
    }
    ++voters;
    const auto found = unhealthy_.find(peer.store);
    if (found == unhealthy_.end()) continue;
    const DiskCondition condition = found->second.condition;
    if (condition == DiskCondition::kStalled) continue;
    if (condition == DiskCondition::kAlmostFull && uses_reserve) continue;
    error.store = peer.store;
    error.reason += (full++ == 0 ? "" : ", ") + found->second.node;
  }
  if (full == 0 || (voters - full) * 2 > voters) return std::nullopt;
  error.reason = "too few replicas of region " + ToString(region.id) +
                 " have disk space: the disk is full or almost full on " + error.reason;
  return error;
}

}  // namespace rutile::schedule
