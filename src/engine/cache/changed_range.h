#pragma once

#include <atomic>
#include <string>
#include <string_view>
#include <utility>

#include "engine/cache/cache_budget.h"

namespace rutile::engine {

// A key range whose data has changed, or is changing, in a way that the caches cannot follow key by
// key. Thread-safe.
struct ChangedRange {
  ChangedRange(std::string first, std::string limit)
      : begin(std::move(first)), end(std::move(limit)) {}

  // Returns whether the range may have keys of `row`. A row of kWrite is a prefix of its keys.
  bool Touches(std::string_view row) const {
    return (begin <= row || begin.starts_with(row)) && (end.empty() || row < end);
  }

  const std::string begin;
  const std::string end;  // An empty key means the end of the column family.
  // Snapshots from this version on see the whole change. It is set once, when the change has ended.
  std::atomic<CacheVersion> visible_from = kNoCacheVersion;
};

}  // namespace rutile::engine
