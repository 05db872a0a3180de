#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/strong_id.h"

namespace rutile::mvcc {

// A TSO timestamp: milliseconds since the Unix epoch, shifted left by 18 bits, plus a logical
// counter. This module only compares timestamps and computes the age of locks from them. A
// transaction is identified by its start_ts.
using Timestamp = StrongId<struct TimestampTag>;
inline constexpr Timestamp kMaxTimestamp{UINT64_MAX};
inline constexpr int kLogicalBits = 18;
constexpr std::uint64_t PhysicalMillis(Timestamp timestamp) {
  return timestamp.value() >> kLogicalBits;
}

// Values up to this size are inlined in lock and write records, which saves a read.
inline constexpr std::size_t kShortValueMaxBytes = 255;

// The bits of a transaction's source (kvrpcpb.Context.txn_source), which change feeds filter by.
// TiCDC sets the first group in its own writes, TiDB the second when DDL rewrites a column, and
// physical imports the last bit.
inline constexpr std::uint64_t kSourceReplication = 0xFF;
inline constexpr std::uint64_t kSourceLossyDdl = 0xFF00;
inline constexpr std::uint64_t kSourceImport = 0x10000;

// A record in the lock CF: an unfinished transaction's intent to change or lock a key.
struct Lock {
  enum class Kind : char {
    kPut = 'P',
    kDelete = 'D',
    kLock = 'L',  // Blocks writers, but changes nothing and does not block readers.
    // Like kLock, but acquired before the transaction knows what it will write. The prewrite
    // replaces it.
    kPessimistic = 'S',
    // A lock that several transactions hold together: see `holders`. It blocks writers, and has no
    // start_ts or primary of its own.
    kShared = 'H',
  };
  Kind kind = Kind::kPut;
  std::string primary = {};  // The user key whose records decide the transaction's status.
  Timestamp start_ts = {};
  // Counted from the physical part of `start_ts`. After it, others may roll the transaction back.
  std::uint64_t ttl_ms = 0;
  // The approximate number of keys in the transaction, or zero if unknown.
  std::uint64_t txn_size = 0;
  // The transaction will not commit below this timestamp, so readers below it need not wait.
  Timestamp min_commit_ts = {};
  // With async commit, the transaction is committed once all its keys are locked, at the highest
  // `min_commit_ts` of the locks. No single lock proves that, so a resolver checks all the keys.
  bool is_async_commit = false;
  std::vector<std::string> secondaries = {};  // With async commit, on the primary: all other keys.
  // Zero unless the transaction is pessimistic. No other transaction has committed to the key
  // between this timestamp and the acquisition of the lock.
  Timestamp for_update_ts = {};
  // The number of the flush that wrote the lock, or zero unless the transaction is pipelined. A
  // later flush may overwrite the key.
  std::uint64_t generation = 0;
  // Only for kPut. If it is unset, the value is in the default CF.
  std::optional<std::string> short_value = {};
  std::uint64_t source = 0;  // The commit copies it to the write record.

  // The remaining fields are only for kShared, which uses no others. `holders` has each holder's
  // own lock (kPessimistic or kLock), sorted by start_ts.
  std::vector<Lock> holders = {};
  // If true, no new holder may join, because a request is waiting for an exclusive lock.
  bool is_closed = false;
  // The start_ts of the holder that is waiting to upgrade to an exclusive lock, or zero.
  Timestamp upgrader = {};

  // Returns the lock that the transaction holds here, exclusive or shared, or null if it has none.
  const Lock* FindByStartTs(Timestamp txn_start_ts) const {
    if (kind != Kind::kShared) return start_ts == txn_start_ts ? this : nullptr;
    for (const Lock& holder : holders) {
      if (holder.start_ts == txn_start_ts) return &holder;
    }
    return nullptr;
  }

  // Returns whether the TTL has elapsed, which allows others to roll the transaction back.
  bool IsExpired(Timestamp now) const {
    const std::uint64_t start_ms = PhysicalMillis(start_ts), now_ms = PhysicalMillis(now);
    return now_ms > start_ms && now_ms - start_ms > ttl_ms;
  }

  friend bool operator==(const Lock&, const Lock&) = default;
};

// A region's counter that invalidates all its hints when it rises. It is zero until the region's
// first hint is applied, and no hint is valid in epoch zero.
using HintEpoch = StrongId<struct HintEpochTag>;

// Lets readers skip a run of lock and rollback records. While the region is in `epoch`, the key has
// no put or delete between `commit_ts` and the record that has the hint. See
// docs/internals/formats/mvcc.md.
struct LastChangeHint {
  Timestamp commit_ts = {};  // It is zero if the key had no older version.
  HintEpoch epoch = {};

  friend bool operator==(const LastChangeHint&, const LastChangeHint&) = default;
};

// A record in the write CF: what a transaction did to a key. It is stored at the commit_ts, or at
// the start_ts for a rollback.
struct Write {
  enum class Kind : char {
    kPut = 'P',
    kDelete = 'D',
    kLock = 'L',      // A committed Lock::kLock. It causes write conflicts but is not a version.
    kRollback = 'R',  // Makes a late prewrite fail.
  };
  Kind kind = Kind::kPut;
  Timestamp start_ts = {};
  // If true, this record also stands for the rollback of the transaction whose start_ts equals this
  // record's commit_ts. The two records would otherwise have the same key.
  bool has_overlapped_rollback = false;
  // Only for kPut. If it is unset, the value is in the default CF.
  std::optional<std::string> short_value = {};
  std::uint64_t source = 0;  // Only for kPut and kDelete. See kSourceReplication.
  std::optional<LastChangeHint> last_change = {};  // Only for kLock and kRollback.

  bool is_version() const { return kind == Kind::kPut || kind == Kind::kDelete; }
  friend bool operator==(const Write&, const Write&) = default;
};

// A normal result rather than a failure: the reader or writer must wait for `lock` or resolve it.
struct KeyIsLocked {
  std::string key = {};  // The user key.
  Lock lock = {};

  friend bool operator==(const KeyIsLocked&, const KeyIsLocked&) = default;
};

}  // namespace rutile::mvcc
