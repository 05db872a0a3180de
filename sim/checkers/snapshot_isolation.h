#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/time.h"

namespace rutile::sim {

// A transaction as its client saw it. Timestamps come from the TSO, and zero means that the
// transaction never got one.
struct TransactionRecord {
  enum class TxnOutcome : std::uint8_t {
    kCommitted,
    kFailed,   // Certainly not committed.
    kUnknown,  // The result was undetermined, or the client died.
  };
  struct Read {
    std::string key = {};
    std::optional<std::string> seen = {};
  };
  struct Scan {
    std::string from = {};
    std::string to = {};  // Exclusive.
    std::map<std::string, std::string> seen = {};
  };
  struct Write {
    enum class Kind : std::uint8_t { kPut, kInsert, kDelete, kLock };
    Kind kind = Kind::kPut;
    std::string value = {};  // Set for kPut and kInsert.
  };

  std::uint64_t client = 0;
  std::uint64_t start = 0;   // The start_ts.
  std::uint64_t commit = 0;  // The commit_ts. Set for kCommitted.
  TxnOutcome outcome = TxnOutcome::kUnknown;
  // All reads and scans precede the first write, and observe the snapshot at start_ts.
  std::vector<Read> reads = {};
  std::vector<Scan> scans = {};
  std::map<std::string, Write> writes = {};
  std::string primary = {};  // The primary key. If empty, it is the first key in `writes`.
  // A pessimistic lock, with the value that the lock request returned.
  struct Lock {
    std::optional<std::string> seen = {};
    std::uint64_t at = 0;    // The for_update_ts, at which `seen` was read.
    bool is_shared = false;  // Other transactions may have held it too, and none wrote the key.
  };
  std::map<std::string, Lock> locks = {};
  // Whether async commit or 1PC was allowed, in which case the stores may have chosen commit_ts.
  bool may_skip_second_phase = false;
  // The key whose existence made the transaction fail, or empty.
  std::string existing = {};
  Duration invoked = {};
  Duration committing = {};  // When the commit was invoked, if it was.
  std::optional<Duration> returned = {};

  const std::string& primary_key() const {
    return primary.empty() ? writes.begin()->first : primary;
  }
  // Returns the timestamp after which no other transaction may have committed a write to `key`: the
  // for_update_ts if the key is locked, and otherwise start_ts.
  std::uint64_t ConflictCheckTs(const std::string& key) const {
    const auto lock = locks.find(key);
    return lock == locks.end() ? start : lock->second.at;
  }
  bool HasSharedLock(const std::string& key) const {
    const auto lock = locks.find(key);
    return lock != locks.end() && lock->second.is_shared;
  }
};

std::string ToString(const TransactionRecord& transaction);

// The MVCC versions that the stores have ever held, and the locks that remain.
struct StoredTransactions {
  struct Version {
    std::uint64_t commit = 0;
    std::uint64_t start = 0;
    bool is_lock_only = false;
    std::optional<std::string> value = {};  // Nullopt for a delete or a lock-only record.
  };
  struct Key {
    std::vector<Version> versions = {};      // Newest first.
    std::set<std::uint64_t> locked_by = {};  // The start_ts of each lock holder.
  };
  std::map<std::string, Key> keys = {};
};

// Returns one line for each violation of snapshot isolation. It derives the state that each
// transaction may see by replaying the commits in timestamp order, and checks these rules:
//
// - Every read returns the state at start_ts, whatever the outcome of the reader. A pessimistic
//   lock returns the state at its for_update_ts, or possibly an earlier state if the transaction
//   did not commit.
// - If two transactions overlap and write or lock the same key, at most one commits. For a
//   pessimistically locked key, the overlap starts at for_update_ts. Transactions that only share a
//   lock may all commit.
// - Every key of a committed transaction is stored at its commit_ts or is still locked. The primary
//   key may still be locked only with async commit or 1PC. Nothing else is stored. This also
//   determines the outcome of transactions whose clients do not know it.
// - No timestamp is used twice, except that a commit_ts chosen by a store may also be the start_ts
//   of another transaction. A transaction that starts after a commit was acknowledged sees that
//   commit, and one that commits afterward does not get a lower commit_ts.
std::vector<std::string> FindAnomalies(const std::vector<TransactionRecord>& history,
                                       const StoredTransactions& stored);

}  // namespace rutile::sim
