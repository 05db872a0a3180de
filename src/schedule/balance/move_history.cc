#include "schedule/balance/move_history.h"

#include <utility>

namespace rutile::schedule {

bool MoveHistory::Record::Created(const store::Region& in, const store::Peer& learner) const {
  if (learner.store != move.to) return false;
  if (in.id == region) return learner.id == move.peer;
  // A split allocates the IDs of a new region and of its peers in one block.
  const bool is_from_split = learner.id.value() <= in.id.value() + in.peers.size();
  return is_from_split && range && range->Contains(in.start_key);
}

void MoveHistory::Observe(const std::map<RegionId, placement::Move>& moves,
                          const FindRoute& find_route, Instant now) {
  // The routes are looked up before the lock is taken.
  std::map<RegionId, KeyRange> ranges;
  for (const auto& [region, move] : moves) {
    if (const std::optional<placement::Route> route = find_route(region)) {
      ranges[region] = {route->region.start_key, route->region.end_key};
    }
  }
  MutexLock lock(mutex_);
  for (auto it = running_.begin(); it != running_.end();) {
    const auto current = moves.find(it->first);
    if (current != moves.end() && current->second == it->second.move) {
      ++it;
      continue;
    }
    it->second.ended = now;
    ended_.push_back(std::move(it->second));
    it = running_.erase(it);
  }
  for (const auto& [region, move] : moves) {
    Record& record =
        running_.try_emplace(region, Record{.region = region, .move = move, .began = now})
            .first->second;
    if (!record.range && ranges.contains(region)) record.range = std::move(ranges[region]);
  }
  while (!ended_.empty() && now - ended_.front().ended > kRetention) ended_.pop_front();
}

std::map<RegionId, Duration> MoveHistory::Ages(Instant now) const {
  std::map<RegionId, Duration> ages;
  MutexLock lock(mutex_);
  for (const auto& [region, record] : running_) ages[region] = now - record.began;
  return ages;
}

std::optional<PeerId> MoveHistory::FindOrphan(const store::Region& region) const {
  for (const store::Peer& peer : region.peers) {
    if (peer.role != store::PeerRole::kLearner) continue;
    MutexLock lock(mutex_);
    if (running_.contains(region.id)) return std::nullopt;
    for (const auto& [id, record] : running_) {
      if (record.Created(region, peer)) return peer.id;
    }
    for (const Record& record : ended_) {
      if (record.Created(region, peer)) return peer.id;
    }
  }
  return std::nullopt;
}

}  // namespace rutile::schedule
