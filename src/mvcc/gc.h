#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// A write record that GC can remove.
struct GarbageRecord {
  Timestamp commit_ts = {};  // The timestamp in the record's key.
  Timestamp start_ts = {};
  bool has_long_value = false;  // The value is in the default CF, at `start_ts`.
  // True for a delete that is the newest version at the safe point. Removing it alone would make
  // older versions visible again.
  bool is_latest_delete = false;

  friend bool operator==(const GarbageRecord&, const GarbageRecord&) = default;
};

// The removable records of one user key, newest first. Remove them atomically or oldest first: if
// the newest is a delete, removing it first would bring back the older versions.
struct KeyGarbage {
  std::string key = {};
  std::vector<GarbageRecord> records = {};

  friend bool operator==(const KeyGarbage&, const KeyGarbage&) = default;
};

// The parameters of one FindGarbage() call.
struct GcScan {
  // The user key to start at.
  std::string lower = {};
  // Transactions that start from now on have a start_ts at or above this.
  Timestamp safe_point = {};
  // A soft limit on the write records examined. The scan stops only between keys.
  std::size_t max_records = 0;
};

struct GcScanResult {
  std::vector<KeyGarbage> keys = {};  // The keys that have garbage, in key order.
  std::size_t scanned_records = 0;    // The number of write records examined.
  std::size_t recent_records = 0;     // How many of them are at or above the safe point.
  std::string next = {};              // The key to resume at. Empty if the range is done.
};

// Finds the write records in a range that no transaction starting at or after the safe point needs.
// Below the safe point, these are:
// - all versions except the newest one at or below the safe point;
// - that newest version too, if it is a delete;
// - lock and rollback records, because transactions that started so early have finished.
//
// Skips keys that are still locked by a transaction that started below the safe point. `within`
// limits the scan, in engine keys. Returns kCorruption for a malformed record.
Result<GcScanResult> FindGarbage(const engine::Snapshot& snapshot, const GcScan& scan,
                                 engine::Bounds within);

// Adds the removal of the records and their long values to `changes`. A record with
// `is_latest_delete` is removed by a range deletion that covers all older records. That is needed
// because each replica runs its own GC compaction filter, so another replica may still have records
// that this one has already dropped.
void RemoveGarbage(const KeyGarbage& garbage, engine::WriteBatch* changes);

}  // namespace rutile::mvcc
