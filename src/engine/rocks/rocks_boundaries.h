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

// Where compactions find the engine's borders. Any thread.
class RocksBorders {
 public:
  void Set(std::shared_ptr<const Borders> borders);
  // None before Set().
  std::vector<std::string> Between(std::string_view first, std::string_view last) const;

 private:
  mutable Mutex mutex_;
  std::shared_ptr<const Borders> borders_ GUARDED_BY(mutex_);
};

// Ends the files that a compaction writes at borders. RocksDB puts an ingested file above all whose
// keys reach from one side of it to the other, and then has to rewrite it.
std::shared_ptr<rocksdb::SstPartitionerFactory> NewRocksPartitioners(
    std::shared_ptr<const RocksBorders> borders);

}  // namespace rutile::engine
