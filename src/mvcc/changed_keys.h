#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// The key range, time range and limits of one FindChanges() call.
struct ChangeScan {
  std::string lower = {};  // Inclusive user key.
  std::string upper = {};  // Exclusive user key. Empty means unbounded.
  Timestamp after = {};    // Only changes committed after this timestamp count.
  Timestamp until = {};    // Keys whose newest change is exactly here are skipped.
  std::size_t max_keys = 0;
  std::size_t max_records = 0;  // A soft limit on the write records examined.
  HintEpoch hint_epoch = {};    // See View::hint_epoch.
};

struct ChangeScanResult {
  std::vector<std::string> keys = {};  // In key order.
  std::string next = {};               // The key to resume at. Empty if the range is done.
};

// Returns the keys in a range whose newest put or delete was committed after `scan.after`.
// Flashback uses it to find the keys to rewrite. Locks are ignored. `within` further limits the
// scan, in engine keys. Returns kFailedPrecondition for a change above `scan.until`, and
// kCorruption for a malformed record.
Result<ChangeScanResult> FindChanges(const engine::Snapshot& snapshot, const ChangeScan& scan,
                                     engine::Bounds within);

}  // namespace rutile::mvcc
