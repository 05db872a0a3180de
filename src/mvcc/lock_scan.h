#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// Selects the locks that a lock scan returns.
struct LockScan {
  std::string lower = {};            // Inclusive user key.
  std::string upper = {};            // Exclusive user key. Empty means unbounded.
  Timestamp latest = kMaxTimestamp;  // The highest start_ts to return.
  std::set<Timestamp> starts = {};   // If not empty, only these start_ts values match.
  // The scan stops after the key with which it reaches this many locks. Zero means unlimited.
  std::size_t limit = 0;
};

// Returns whether the lock's start_ts passes the scan's filters. It does not check the key.
bool Matches(const LockScan& scan, const Lock& lock);

// Returns the matching locks in key order. A shared lock yields one item per matching holder.
// `within` further limits the scan, in engine keys. Returns kCorruption for a malformed record.
Result<std::vector<KeyIsLocked>> ScanLocks(const engine::Snapshot& snapshot, const LockScan& scan,
                                           engine::Bounds within);

struct LockScanResult {
  std::vector<KeyIsLocked> locks = {};
  std::string next = {};  // The key to resume at. Empty if the scan is done.
};
// Like ScanLocks(), but examines at most `max_scanned` lock records, including those that do not
// match, and about 1 MiB.
Result<LockScanResult> ScanLocksPage(const engine::Snapshot& snapshot, const LockScan& scan,
                                     engine::Bounds within, std::size_t max_scanned);

}  // namespace rutile::mvcc
