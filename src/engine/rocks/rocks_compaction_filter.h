#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "base/mutex.h"
#include "engine/compaction_filter.h"
#include "engine/kv_engine.h"

namespace rocksdb {
class CompactionFilterFactory;
}

namespace rutile::engine {

// Holds the engine's current CompactionFilter, which can be set and removed while compactions run.
// All column families share it. Thread-safe.
class RocksFilterSlot {
 public:
  // Sets the function that supplies the argument of CompactionFilter::BeginPass(). No filter is
  // consulted before this call.
  void Enable(std::function<std::uint64_t()> stable_sequence);
  void Set(std::shared_ptr<CompactionFilter> filter);
  // Starts filtering one compaction, or returns null if all records are kept.
  std::unique_ptr<CompactionFilter::Pass> BeginPass(ColumnFamily family) const;

 private:
  mutable Mutex mutex_;
  std::function<std::uint64_t()> stable_sequence_ GUARDED_BY(mutex_);
  std::shared_ptr<CompactionFilter> filter_ GUARDED_BY(mutex_);
};

// Returns the factory that RocksDB calls for each compaction of `family`.
std::shared_ptr<rocksdb::CompactionFilterFactory> NewRocksFilterFactory(
    ColumnFamily family, std::shared_ptr<const RocksFilterSlot> slot);

}  // namespace rutile::engine
