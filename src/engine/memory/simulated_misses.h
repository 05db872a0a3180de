#pragma once

#include <memory>

#include "engine/kv_engine.h"

namespace rutile::engine {

// Lets the memory engine's reads fail under CachedReadsOnly, as those of RocksDB do when they miss
// its caches. Buggify decides which ones, unless the engine is cold.
//
// Thread-safe.
class SimulatedMisses {
 public:
  // While `*is_cold` is true, every such read misses. It may be null, and outlives all cursors.
  explicit SimulatedMisses(const bool* is_cold) : is_cold_(is_cold) {}

  // Returns whether the next read must fail with MissedCacheError().
  bool Misses() const;
  // These return a cursor in which any move may miss, if it is created under CachedReadsOnly.
  std::unique_ptr<Iterator> Wrap(std::unique_ptr<Iterator> base) const;
  std::unique_ptr<Cursor> Wrap(std::unique_ptr<Cursor> base) const;

 private:
  const bool* is_cold_;
};

}  // namespace rutile::engine
