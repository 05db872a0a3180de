#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <string_view>

#include "engine/backing_engine.h"
#include "engine/cache/cache_budget.h"
#include "engine/cache/range_cache.h"
#include "engine/cache/row_cache.h"

namespace rutile::engine {

// The row and range caches of all column families except kMeta. It translates the changes of the
// backing engine into their terms.
//
// Reads and Trim() are thread-safe. The writers of one round may call OnStored() concurrently.
// Others must call Suspend() and Resume() between rounds.
class ReadCache {
 public:
  struct Suspension {
    ColumnFamily family = ColumnFamily::kDefault;
    std::shared_ptr<ChangedRange> range = {};  // It is null if nothing was suspended.
  };

  // `backing` must outlive the cache.
  explicit ReadCache(BackingEngine& backing) : budget_(backing) {}

  RowCache& rows(ColumnFamily family) { return Of(family).rows; }
  RangeCache& ranges(ColumnFamily family) { return Of(family).ranges; }

  // `version` must lie strictly between those of the snapshots that do and do not see `changes`.
  void OnStored(Changes changes, CacheVersion version);
  // Between these calls, nothing in [begin, end) is cached, so its data may change in any way. An
  // empty `end` means the end of the column family. `version` is as for OnStored().
  Suspension Suspend(ColumnFamily family, std::string_view begin, std::string_view end);
  void Resume(const Suspension& suspension, CacheVersion version);

  // Follows a change of the block cache's capacity, and returns unused memory to it.
  void Trim();
  std::size_t bytes() const { return budget_.used(); }

 private:
  struct Family {
    explicit Family(CacheBudget& budget) : rows(budget), ranges(budget) {}

    RowCache rows;
    RangeCache ranges;
  };

  Family& Of(ColumnFamily family) { return families_.at(static_cast<std::size_t>(family)); }

  CacheBudget budget_;
  std::array<Family, 3> families_ = {Family(budget_), Family(budget_), Family(budget_)};
};

}  // namespace rutile::engine
