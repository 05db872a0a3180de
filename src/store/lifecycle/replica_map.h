#pragma once

#include <array>
#include <cstddef>
#include <map>
#include <memory>
#include <utility>

#include "base/id_index.h"
#include "base/ids.h"
#include "base/small_mutex.h"
#include "store/lifecycle/activity_log.h"

namespace rutile::store {

class Replica;

// The replicas of a store, by region id.
//
// Iteration is in the order of the ids, which keeps simulations deterministic. Every request and
// every Raft message looks up a replica, so Lookup() uses a hash index instead of the tree. The
// index has shards with their own mutexes, so that those lookups do not share one.
//
// Only Share() is thread-safe. ReplicaRegistry guards the other methods with its mutex.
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
  Ordered::const_iterator find(RegionId id) const { return ordered_.find(id); }
  bool contains(RegionId id) const { return Lookup(id) != nullptr; }
  std::size_t count(RegionId id) const { return contains(id) ? 1 : 0; }
  std::size_t size() const { return ordered_.size(); }
  void emplace(RegionId id, std::shared_ptr<Replica> replica) {
    if (activity_ != nullptr) activity_->Record(id);
    const auto [at, is_new] = ordered_.emplace(id, std::move(replica));
    if (!is_new) return;
    Shard& shard = ShardOf(id);
    const SmallMutexLock lock(shard.mutex);
    shard.index.Insert(id, *at->second);
  }

  // Returns null if the region has no replica.
  Replica* Lookup(RegionId id) const { return ShardOf(id).index.Find(id); }
  // Like Lookup(), on any thread.
  std::shared_ptr<Replica> Share(RegionId id) const;
  // Removes and returns the region's replica, or returns null if it has none.
  std::shared_ptr<Replica> Take(RegionId id) {
    if (activity_ != nullptr) activity_->Record(id);
    {
      Shard& shard = ShardOf(id);
      const SmallMutexLock lock(shard.mutex);
      shard.index.Erase(id);
    }
    auto node = ordered_.extract(id);
    return node.empty() ? nullptr : std::move(node.mapped());
  }

 private:
  struct alignas(64) Shard {
    SmallMutex mutex;  // It is held for changes and by Share().
    IdIndex<RegionId, Replica> index;
  };

  // The number is prime, because region ids lie at regular distances.
  Shard& ShardOf(RegionId id) const { return shards_[id.value() % shards_.size()]; }

  ActivityLog* const activity_;
  Ordered ordered_;
  mutable std::array<Shard, 61> shards_;  // Invariant: they have exactly the ids of `ordered_`.
};

}  // namespace rutile::store
