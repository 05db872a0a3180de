#include "node/health/brief_status.h"

#include <algorithm>
#include <utility>

#include "store/store.h"

namespace rutile::node {

void BriefStatus::Collect(store::Store& store, RegionId region, Done done) {
  std::vector<RegionId> asked;
  std::uint64_t cursor = 0;
  ReplicaTotals idle;
  {
    MutexLock lock(mutex_);
    for (const RegionId id : store.ListActiveSince(&cursor_)) MarkActive(id);
    MarkActive(store::kPlacementRegion);
    MarkActive(region);
    asked.reserve(active_.size());
    for (const auto& [id, reported_at] : active_) asked.push_back(id);
    cursor = cursor_;
    idle = totals_;
  }
  store.CollectStatus(asked, [this, cursor, asked, idle, done = std::move(done)](
                                 std::vector<store::ReplicaStatus> visited) mutable {
    OnVisited(cursor, asked, visited);
    done(std::move(visited), idle);
  });
}

void BriefStatus::MarkActive(RegionId region) {
  active_[region] = cursor_;
  const auto idle = idle_.find(region);
  if (idle == idle_.end()) return;
  totals_.Subtract(idle->second);
  idle_.erase(idle);
}

void BriefStatus::OnVisited(std::uint64_t cursor, const std::vector<RegionId>& asked,
                            const std::vector<store::ReplicaStatus>& visited) {
  const auto id_of = [](const store::ReplicaStatus& replica) { return replica.region.id; };
  MutexLock lock(mutex_);
  for (const RegionId id : asked) {
    const auto active = active_.find(id);
    // A later collection may have learned of activity that this visit has missed.
    if (active == active_.end() || active->second > cursor) continue;
    const auto replica = std::ranges::lower_bound(visited, id, {}, id_of);
    if (replica != visited.end() && replica->region.id == id) {
      if (!replica->hibernated || NeedsAttention(*replica)) continue;
      const ReplicaTotals share = TotalsOf(*replica);
      idle_[id] = share;
      totals_.Add(share);
    }
    active_.erase(active);
  }
}

}  // namespace rutile::node
