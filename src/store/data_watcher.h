#pragma once

#include "base/ids.h"
#include "store/region/region.h"

namespace rutile::store {

// Is told which regions have data in a store, by whoever may tidy them up there without the log.
// Any thread.
class DataWatcher {
 public:
  virtual ~DataWatcher() = default;
  // The region is here, and its marks are in the engine as of now.
  virtual void Learn(const Region& region) = 0;
  // The region's data are removed from here.
  virtual void Forget(RegionId region) = 0;
};

}  // namespace rutile::store
