#pragma once

#include <atomic>
#include <cstddef>

#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class WriteBatch;
struct Options;
}  // namespace rocksdb

namespace rutile::engine {

// Decides in RocksDB's place when the memtables are full, because a BackingEngine must not flush on
// its own. Thread-safe.
class RocksFlushTrigger {
 public:
  // Takes over the memtable limits of `settings`, and replaces them with ones that are never
  // reached.
  explicit RocksFlushTrigger(rocksdb::Options* settings);

  void OnWritten(const rocksdb::WriteBatch& batch);
  // Returns true to one caller each time that the memtables have grown enough to measure them.
  bool HasGrown();
  bool AreMemtablesFull(const RocksColumnFamilies& families) const;

 private:
  const std::size_t max_bytes_of_each_;
  const std::size_t max_bytes_of_all_;  // Zero means no limit.
  std::atomic<std::size_t> unchecked_bytes_ = 0;
};

}  // namespace rutile::engine
