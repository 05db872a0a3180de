#pragma once

#include <cstdint>

#include "mvcc/types.h"

namespace rutile::mvcc {

// Classifies the write records of one key for GC. A record is garbage if no transaction that starts
// at or after the safe point can read it or depends on it. See FindGarbage().
//
// The result stays correct if some of the key's records are left out, as in a compaction; it then
// finds less garbage. Use a new instance for each key. Not thread-safe.
class GcClassifier {
 public:
  enum class Verdict : std::uint8_t {
    kNeeded,
    kGarbage,
    // The newest version at the safe point is a delete. It is garbage too, but all older versions
    // must be removed before it or together with it.
    kLatestDelete,
  };

  explicit GcClassifier(Timestamp safe_point) : safe_point_(safe_point) {}

  // REQUIRES: the records are passed newest first.
  Verdict Classify(Timestamp commit_ts, const Write& write);

 private:
  Timestamp safe_point_;
  bool has_newest_ = false;  // A version at or below the safe point has been seen.
};

// Returns whether the record's value is stored separately, in the default CF at its start_ts.
bool HasLongValue(const Write& write);

// Returns whether any holder of the lock started below the safe point. That transaction has not
// finished, and GC must leave the key's records alone until it has.
bool StartedBeforeSafePoint(const Lock& lock, Timestamp safe_point);

}  // namespace rutile::mvcc
