#pragma once

#include "base/ids.h"
#include "store/region/region.h"

namespace rutile::store {

// Tracks which regions have data on this store. It is implemented by components that change local
// data without going through the Raft log, such as the GC compaction filter.
//
// Implementations must be thread-safe.
class DataWatcher {
 public:
  virtual ~DataWatcher() = default;
  // Called when the region has data here and the engine holds its current region metadata (safe
  // point, flashback).
  virtual void OnRegionPresent(const Region& region) = 0;
  // Called when the region's data are being removed from this store.
  virtual void OnRegionRemoved(RegionId region) = 0;
};

}  // namespace rutile::store
