#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/reader.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// Debugging access to raw MVCC records regardless of visibility, for MvccGetByKey and
// MvccGetByStartTs.

// A long value in the default CF.
struct StoredValue {
  Timestamp start_ts = {};
  std::string value = {};

  friend bool operator==(const StoredValue&, const StoredValue&) = default;
};

// All records of one key, newest first.
struct KeyRecords {
  std::optional<Lock> lock = {};
  std::vector<Version> writes = {};
  std::vector<StoredValue> values = {};  // Only values that are not inlined in a record.

  bool empty() const { return !lock && writes.empty() && values.empty(); }
};

// Limits on one inspection. Exceeding one fails it with kResourceExhausted.
struct InspectLimits {
  std::size_t records = 0;
  std::size_t bytes = 0;  // Counts only the records that are returned.
};

// Returns all records of a user key. Returns kCorruption for a malformed record.
Result<KeyRecords> LoadKeyRecords(const engine::Snapshot& snapshot, std::string_view key,
                                  const InspectLimits& limits);

// Returns the first user key that has a lock or a write record of the transaction `start_ts`, or
// nullopt if there is none. `within` limits the scan, in engine keys. It examines at most
// `limits.records` locks and write records in total.
Result<std::optional<std::string>> FindKeyByStartTs(const engine::Snapshot& snapshot,
                                                    Timestamp start_ts, engine::Bounds within,
                                                    const InspectLimits& limits);

}  // namespace rutile::mvcc
