#include "engine/rocks/block_cache.h"

#include <rocksdb/cache.h>

#include "engine/rocks/rocks_compat.h"

namespace rutile::engine {

BlockCache::BlockCache(std::size_t bytes) : cache_(rocksdb::NewLRUCache(bytes)) {}

void BlockCache::Resize(std::size_t bytes) { cache_->SetCapacity(bytes); }

}  // namespace rutile::engine
