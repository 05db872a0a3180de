#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <unordered_map>
#include <utility>

#include "base/ids.h"
#include "store/lifecycle/activity_log.h"

namespace rutile::store {

class Replica;

// The replicas of a store, by region id.
//
// Iteration is in the order of the ids, which keeps simulations deterministic. Every request and
// every Raft message looks up a replica, so lookups use a hash index instead of the tree.
//
// Not thread-safe: ReplicaRegistry guards it with its mutex.
class ReplicaMap {
  using Ordered = std::map<RegionId, std::shared_ptr<Replica>>;

 public:
  // Insertions and removals are recorded in `activity`, unless it is null.
  explicit ReplicaMap(ActivityLog* activity = nullptr) : activity_(activity) {}
  ReplicaMap(const ReplicaMap&) = delete;
  ReplicaMap& operator=(const ReplicaMap&) = delete;

  // These have the meaning that they have in std::map.
  Ordered::const_iterator begin() const { return ordered_.begin(); }
  Ordered::const_iterator end() const { return ordered_.end(); }
  Ordered::const_iterator upper_bound(RegionId id) const { return ordered_.upper_bound(id); }
  Ordered::const_iterator find(RegionId id) const {
    const auto found = index_.find(id);
    return found == index_.end() ? end() : found->second;
  }
  bool contains(RegionId id) const { return index_.contains(id); }
  std::size_t count(RegionId id) const { return index_.count(id); }
  std::size_t size() const { return ordered_.size(); }
  void emplace(RegionId id, std::shared_ptr<Replica> replica) {
    if (activity_ != nullptr) activity_->Record(id);
    index_.emplace(id, ordered_.emplace(id, std::move(replica)).first);
  }

  // Removes and returns the region's replica, or returns null if it has none.
  std::shared_ptr<Replica> Take(RegionId id) {
    if (activity_ != nullptr) activity_->Record(id);
    index_.erase(id);
    auto node = ordered_.extract(id);
    return node.empty() ? nullptr : std::move(node.mapped());
  }

 private:
  ActivityLog* const activity_;
  Ordered ordered_;
  // Looked up only. Invariant: it has exactly the ids of `ordered_`.
  std::unordered_map<RegionId, Ordered::const_iterator> index_;
};

}  // namespace rutile::store
