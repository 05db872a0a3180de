#include "store/lifecycle/replica_map.h"

#include "store/replica/replica.h"

namespace rutile::store {

std::shared_ptr<Replica> ReplicaMap::Share(RegionId id) const {
  Shard& shard = ShardOf(id);
  const SmallMutexLock lock(shard.mutex);
  Replica* const replica = shard.index.Find(id);
  return replica == nullptr ? nullptr : replica->shared_from_this();
}

}  // namespace rutile::store
