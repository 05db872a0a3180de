#pragma once

#include <cstddef>
#include <memory>

namespace rocksdb {
class Cache;
}

namespace rutile::engine {

// A RocksDB block cache that can be resized while an engine uses it. Thread-safe.
class BlockCache {
 public:
  explicit BlockCache(std::size_t bytes);

  void Resize(std::size_t bytes);
  const std::shared_ptr<rocksdb::Cache>& get() const { return cache_; }

 private:
  const std::shared_ptr<rocksdb::Cache> cache_;
};

}  // namespace rutile::engine
