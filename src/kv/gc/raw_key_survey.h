#pragma once

#include <set>

#include "base/ids.h"
#include "env/env.h"
#include "kv/region_metadata.h"
#include "store/region_access.h"

namespace rutile::kv {

// Sets RegionMetadata::raw_keys to kNone in a region whose default column family has only a few
// megabytes, all of them the long values of transactions. The region's children inherit that, so a
// table in API V1 can be dropped without a scan for raw keys.
//
// It records kChecking, scans, and records kNone, which has no effect after a raw write in between.
// It gives up at the first failure.
//
// It is used on `executor`, which may block on the engine, and must outlive that executor's tasks.
class RawKeySurvey {
 public:
  RawKeySurvey(store::RegionAccess& store, Executor& executor)
      : store_(store), executor_(executor) {}

  // Does nothing unless this store leads the region.
  void Start(RegionId region);

 private:
  bool MayRecordAbsence(RegionId region);
  void Record(const store::LeaseState& leader, RawKeys state);

  store::RegionAccess& store_;
  Executor& executor_;
  // A second kChecking could follow a raw write, and would let the first survey's kNone succeed.
  std::set<RegionId> in_progress_;
};

}  // namespace rutile::kv
