#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// The read timestamp of a snapshot read, and what the reader knows about other transactions.
struct View {
  Timestamp at = {};
  // The start_ts of transactions known to be rolled back or to commit after `at`. Their locks are
  // ignored (TiKV's bypass_locks).
  std::set<Timestamp> bypassed = {};
  // The start_ts of transactions known to be committed at or below `at`. The value is read from
  // their locks (TiKV's access_locks).
  std::set<Timestamp> committed = {};
  // Ignores all locks and reads the committed data (isolation level RC).
  bool ignores_locks = false;
  // The read succeeds only if its result is also the latest data (isolation level RCCheckTS). Locks
  // block it whatever their timestamps, and a write record above `at` yields a NewerRecord.
  bool must_be_latest = false;
  // Point reads also look above `at`, so that Reader::met_newer_data() is reliable.
  bool detects_newer_data = false;
  // The region's epoch in the snapshot that is read. With zero, the read follows no hints.
  HintEpoch hint_epoch = {};
};

// Returns whether the lock's transaction may still commit a change that matters to `view`. The
// reader must then wait for the lock or resolve it, unless it is in `view.committed`.
bool Blocks(const Lock& lock, const View& view);
// Returns whether a read of the latest version (at kMaxTimestamp) may ignore a blocking lock. It
// may if the lock is on its transaction's primary key, which proves that the transaction has not
// committed, unless it uses async commit. REQUIRES: the lock is from the snapshot being read.
bool LatestReadBypassesLock(const Lock& lock, std::string_view lock_key, const View& view);

// A write record and the timestamp in its key.
struct Version {
  Timestamp commit_ts = {};
  Write write = {};
};

// The status of a transaction according to the write records of one key.
struct Unknown {};  // The key has neither a commit nor a rollback record of it.
struct RolledBack {};
struct Committed {
  Timestamp commit_ts = {};
  Write write = {};
};
using TxnCommitRecord = std::variant<Unknown, RolledBack, Committed>;

// The result of reading a key that exists.
struct FoundValue {
  std::string value = {};
  // Zero if the value was read from the lock of a committed transaction.
  Timestamp commit_ts = {};

  friend bool operator==(const FoundValue&, const FoundValue&) = default;
};
// A write record above the timestamp of a read with View::must_be_latest. As in TiKV, lock and
// rollback records count too.
struct NewerRecord {
  std::string key = {};  // The user key.
  Timestamp commit_ts = {};

  friend bool operator==(const NewerRecord&, const NewerRecord&) = default;
};
// Holds the value, nullopt if the key does not exist, or the lock or record that stops the read.
using ReadResult = std::variant<std::optional<FoundValue>, KeyIsLocked, NewerRecord>;

// The work of a read, which TiDB reports as processed keys and total keys.
struct ReadStats {
  std::size_t keys = 0;      // The visible key-value pairs that were returned.
  std::size_t bytes = 0;     // The size of those pairs.
  std::size_t versions = 0;  // The records that were examined, visible or not.

  ReadStats& operator+=(const ReadStats& other) {
    keys += other.keys;
    bytes += other.bytes;
    versions += other.versions;
    return *this;
  }
};

// Returns the error of a read at `at` with View::must_be_latest that meets a lock or a NewerRecord.
Status NotLatestError(Timestamp at);

// Returns kNotFound if `at` is below `safe_point`, where GC may have removed versions.
Status CheckSafePoint(Timestamp at, Timestamp safe_point);

// In-memory locks, by user key.
using LockMap = std::map<std::string, Lock, std::less<>>;

// How a write command treats the hints of its region.
struct HintPolicy {
  HintEpoch epoch = {};  // The region's epoch in the snapshot. A command that commits must set it.
  bool may_add = false;  // Whether all nodes can decode hints.
};

// Reads the MVCC records of individual user keys from one snapshot. All keys share one cursor over
// the write CF. Methods return engine errors, and kCorruption for inconsistent records.
//
// Not thread-safe. It must not outlive the snapshot.
class Reader {
 public:
  // `safe_point` is the snapshot's GC safe point (see FindGarbage()). The caller must reject reads
  // below it. `in_memory` holds locks that are not in the snapshot, and takes precedence.
  explicit Reader(const engine::Snapshot& snapshot, Timestamp safe_point = {},
                  LockMap in_memory = {}, HintPolicy hints = {})
      : snapshot_(snapshot),
        safe_point_(safe_point),
        in_memory_(std::move(in_memory)),
        hints_(hints) {}

  Timestamp safe_point() const { return safe_point_; }
  const LockMap& in_memory() const { return in_memory_; }
  // Returns whether any call of LoadLock() has found a lock in the snapshot, as opposed to memory.
  bool found_stored_lock() const { return found_stored_lock_; }
  // Returns whether Get() has met a stored lock, or a record above a view that detects them.
  bool met_newer_data() const { return found_stored_lock_ || found_newer_record_; }
  // Returns the work of all calls so far. Only Get() counts keys and bytes. The upkeep of hints
  // does not count.
  const ReadStats& stats() const { return stats_; }

  // Reads the value that is visible in `view`, with its commit_ts.
  Result<ReadResult> Get(std::string_view key, const View& view);

  Result<std::optional<Lock>> LoadLock(std::string_view key);
  // Returns the newest write record of any kind at or below `at`.
  Result<std::optional<Version>> NewestRecord(std::string_view key, Timestamp at);
  // Returns the newest put or delete at or below `at`.
  Result<std::optional<Version>> NewestVersion(std::string_view key, Timestamp at);
  // Returns the write record at exactly `at`.
  Result<std::optional<Write>> RecordAt(std::string_view key, Timestamp at);
  // Looks for the commit or rollback record of the transaction `start_ts`. It ignores locks.
  Result<TxnCommitRecord> GetTxnCommitRecord(std::string_view key, Timestamp start_ts);
  // Returns the value of a put.
  Result<std::string> LoadValue(std::string_view key, const Write& write);
  // Returns the value that the lock's transaction will commit, or nullopt unless it is a put.
  Result<std::optional<std::string>> LoadValue(std::string_view key, const Lock& lock);

  // Returns the hint for a new lock or rollback record at `at`, if it needs one.
  Result<std::optional<LastChangeHint>> HintFor(std::string_view key, Timestamp at);
  // Returns the records whose hints would skip a new version at `commit_ts`.
  Result<std::vector<Version>> HintsAcross(std::string_view key, Timestamp commit_ts);

 private:
  // Returns the record under the cursor, or nullopt if the cursor is not on this key.
  Result<std::optional<Version>> CurrentRecord(std::string_view lock_key);
  // Steps the cursor, and returns CurrentRecord().
  Result<std::optional<Version>> NextRecord(std::string_view lock_key);
  // Returns whether a seek to `version_key` is known to leave the cursor where it is.
  bool IsPositionedFor(std::string_view version_key) const;
  // Returns the first put or delete from `record` on, which is the one under the cursor.
  Result<std::optional<Version>> SkipToVersion(std::string_view key, std::optional<Version> record,
                                               HintEpoch epoch);
  // Counts a pair that Get() returns.
  ReadResult Found(std::string_view key, FoundValue found);
  Result<std::string> LoadLongValue(std::string_view key, Timestamp start_ts);

  const engine::Snapshot& snapshot_;
  const Timestamp safe_point_;
  const LockMap in_memory_;
  const HintPolicy hints_;
  bool found_stored_lock_ = false;
  bool found_newer_record_ = false;
  ReadStats stats_;
  std::unique_ptr<engine::Cursor> writes_;  // Created on first use.
  // The target of the seek that has positioned `writes_`. It is empty after any other move.
  std::string sought_;
};

}  // namespace rutile::mvcc
