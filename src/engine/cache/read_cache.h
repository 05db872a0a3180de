#pragma once

#include <array>
#include <cstddef>

#include "engine/backing_engine.h"
#include "engine/cache/cache_budget.h"
#include "engine/cache/range_cache.h"
#include "engine/cache/row_cache.h"

namespace rutile::engine {

// The row and range caches of all column families except kMeta. It translates the changes of the
// backing engine into their terms.
//
// Reads and Trim() are thread-safe. The writers of one round may call OnStored() concurrently. All
// other calls must come between rounds.
class ReadCache {
 public:
  // `backing` must outlive the cache.
  explicit ReadCache(BackingEngine& backing) : budget_(backing) {}

  RowCache& rows(ColumnFamily family) { return Of(family).rows; }
  RangeCache& ranges(ColumnFamily family) { return Of(family).ranges; }

  // `version` must lie strictly between those of the snapshots that do and do not see `changes`.
  void OnStored(Changes changes, CacheVersion version);
  // Between these calls, nothing of `family` is cached, so its data may change in any way. They
  // may be nested. `version` is as for OnStored().
  void Suspend(ColumnFamily family);
  void Resume(ColumnFamily family, CacheVersion version);

  // Follows a change of the block cache's capacity, and returns unused memory to it.
  void Trim();
  std::size_t bytes() const { return budget_.used(); }

 private:
  struct Family {
    explicit Family(CacheBudget& budget) : rows(budget), ranges(budget) {}

    RowCache rows;
    RangeCache ranges;
    int suspensions = 0;
  };

  Family& Of(ColumnFamily family) { return families_.at(static_cast<std::size_t>(family)); }
  void OnRangeDeleted(const WriteBatch::Change& range, CacheVersion version);

  CacheBudget budget_;
  std::array<Family, 3> families_ = {Family(budget_), Family(budget_), Family(budget_)};
};

}  // namespace rutile::engine
