#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "engine/kv_engine.h"

namespace rocksdb {
class SstPartitionerFactory;
}

namespace rutile::engine {

// Holds the engine's current KeyBoundaries for its compactions. They can be replaced while
// compactions run. Thread-safe.
class RocksBoundaries {
 public:
  void Set(std::shared_ptr<const KeyBoundaries> boundaries);
  // See KeyBoundaries::Between(). Returns no keys before Set() is called.
  std::vector<std::string> Between(std::string_view first, std::string_view last) const;

 private:
  mutable Mutex mutex_;
  std::shared_ptr<const KeyBoundaries> boundaries_ GUARDED_BY(mutex_);
};

// Returns a factory of partitioners that split the output of a compaction at the boundaries.
// Without them, an SST could span the key range of a file that is ingested later. RocksDB would
// place the ingested file above that SST, and then have to rewrite it.
std::shared_ptr<rocksdb::SstPartitionerFactory> NewRocksPartitionerFactory(
    std::shared_ptr<const RocksBoundaries> boundaries);

}  // namespace rutile::engine
