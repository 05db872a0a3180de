#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/reader.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// One version of a key that was put more than once.
struct Duplicate {
  std::string key = {};  // The user key.
  std::string value = {};
  Timestamp commit_ts = {};

  friend bool operator==(const Duplicate&, const Duplicate&) = default;
};

// Finds the keys that an import has overwritten, by walking the write column family.
//
// A key has duplicates if its newest version is a put above `min_commit_ts` and the version before
// it is a put too. The finder reports these puts, newest first. It stops at a delete, or after the
// first put at or below `min_commit_ts`. Lock and rollback records are not versions and are
// skipped.
//
// The finder holds no iterator. A caller may pause between any two steps and resume with a new
// cursor at the same engine key, so neither memory nor latency depends on the number of versions.
//
// Not thread-safe.
class DuplicateFinder {
 public:
  DuplicateFinder(Timestamp min_commit_ts, bool key_only)
      : min_commit_ts_(min_commit_ts), key_only_(key_only) {}

  // Examines the record under `writes`, which must be valid and belong to `snapshot`. A step either
  // advances the cursor, reports a duplicate, or both. Returns kCorruption for a malformed record.
  Result<std::optional<Duplicate>> Step(const engine::Snapshot& snapshot, engine::Cursor& writes);

 private:
  // The state of the search within the current key's records.
  enum class State : std::uint8_t {
    kNoVersion,  // No put or delete has been seen yet.
    kOnePut,     // `newest_` is a duplicate if another put follows.
    kReporting,  // The key has duplicates, and each further put is reported.
    kDone,       // The key's remaining records are skipped.
  };

  Result<std::optional<Duplicate>> Report(const engine::Snapshot& snapshot,
                                          const Version& version) const;

  const Timestamp min_commit_ts_;
  const bool key_only_;
  std::string lock_key_;  // The current key, as LockKey() encodes it.
  State state_ = State::kDone;
  Version newest_;
};

}  // namespace rutile::mvcc
