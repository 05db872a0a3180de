#pragma once

#include <functional>

#include "base/key_range.h"
#include "env/env.h"
#include "kv/txn/txn_scheduler.h"
#include "kv/txn/txn_types.h"
#include "store/region_access.h"

namespace rutile::kv {

class TimestampedWrites;

// Everything that is referenced outlives the removal.
struct SharedRangeRemovalDeps {
  store::RegionAccess& store;
  Executor& executor;
  TxnScheduler& scheduler;
  // It tracks the raw writes, so it may be null only if the store serves none.
  TimestampedWrites* timestamped_writes = nullptr;
  // Proposes a command that deletes the transactional keys of a range, and reports its outcome.
  std::function<void(const store::RequestHeader&, const KeyRange&, store::Command,
                     TxnDone<RangeRemoved>)>
      propose = {};
};

// Deletes the transactional keys of `range` in API V1, where their long values share the default
// column family with raw keys, which must stay. The range is encoded like region boundaries and
// must lie in the region.
//
// The leader scans that column family, unless the region has recorded that it has no raw keys. If
// the range has no raw key and none is written meanwhile, one command deletes it from all column
// families, which drops whole SSTs. Otherwise each command deletes the locks and write records of a
// part of the range, and its long values by key. If it fails after the first part, the error is
// Undetermined. Replicas make no decision of their own, so all versions apply these commands
// identically.
void RemoveAmongRawKeys(SharedRangeRemovalDeps deps, const store::RequestHeader& header,
                        KeyRange range, TxnDone<RangeRemoved> done);

}  // namespace rutile::kv
