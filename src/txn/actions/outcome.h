#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::txn {

using mvcc::KeyIsLocked;
using mvcc::Timestamp;

// The reasons why an action can fail on a key. They are normal results that the client acts on;
// internal failures are reported as a Status. All keys are user keys.

// Another transaction committed to the key, or this one was rolled back. The client must retry.
struct WriteConflict {
  enum class Reason : std::uint8_t {
    kOptimistic,  // The other transaction committed after `start_ts`.
    kRolledBack,  // Another client has rolled this transaction back.
    // `conflict_commit_ts` is above the for_update_ts of a pessimistic lock request. The client
    // retries the statement, including its reads, with a newer for_update_ts.
    kPessimisticRetry,
    // Like kOptimistic, on a key whose check a pessimistic transaction deferred to its prewrite.
    kDeferredConstraint,
  };
  std::string key = {};
  std::string primary = {};  // `primary` and `start_ts` are this transaction's.
  Timestamp start_ts = {};
  Timestamp conflict_start_ts = {};
  Timestamp conflict_commit_ts = {};
  Reason reason = Reason::kOptimistic;
};
// The key exists although the request required that it does not.
struct AlreadyExists {
  std::string key = {};
  // Zero if an earlier flush of the same transaction wrote the key.
  Timestamp existing_commit_ts = {};
};
// Readers were promised that the transaction would not commit below `min_commit_ts`. The client
// retries with a newer commit_ts.
struct CommitTsExpired {
  std::string key = {};
  Timestamp start_ts = {};
  Timestamp commit_ts = {};
  Timestamp min_commit_ts = {};
};
// A prewrite found the transaction's pessimistic lock missing or at another for_update_ts, and the
// key may have changed since. Either another client removed the lock after its TTL, or the lock was
// lost.
struct PessimisticLockNotFound {
  std::string key = {};
  Timestamp start_ts = {};
};
// A pessimistic lock was requested on a key where the transaction is rolled back. A newer
// for_update_ts does not help.
struct PessimisticLockRolledBack {
  std::string key = {};
  Timestamp start_ts = {};
};
// A pessimistic lock request arrived after the transaction's own prewrite of the key.
struct LockTypeNotMatch {
  std::string key = {};
  Timestamp start_ts = {};
};
// The transaction tried to upgrade its shared lock, but the holder `owner` is already waiting to do
// the same. The two would deadlock.
struct LockUpgradeConflict {
  std::string key = {};
  Timestamp start_ts = {};
  Timestamp owner = {};
};
// The transaction lost its shared lock while it waited to upgrade it, so the key may have changed.
struct SharedLockLost {
  std::string key = {};
  Timestamp start_ts = {};
};
// A commit found neither the transaction's lock nor its commit record. The key was rolled back or
// never prewritten.
struct LockNotFound {
  std::string key = {};
  Timestamp start_ts = {};
};
// A rollback found that the transaction is committed.
struct AlreadyCommitted {
  std::string key = {};
  Timestamp commit_ts = {};
};

// The primary key has no trace of the transaction. Its prewrite has not arrived or was lost.
struct TransactionNotFound {
  std::string primary = {};
  Timestamp start_ts = {};
};
// The key is not the transaction's primary, and `lock` names the real one. The caller followed a
// stale lock and must not decide the transaction's status from this key.
struct PrimaryMismatch {
  std::string key = {};
  mvcc::Lock lock = {};
};

// A client's assertion about a key that it writes.
enum class Assertion : std::uint8_t { kNone, kExists, kAbsent };
// A client's assertion is false.
struct AssertionFailed {
  std::string key = {};
  Timestamp start_ts = {};
  Assertion assertion = Assertion::kNone;
  // The key's newest put or delete. Both are zero if there is none.
  Timestamp existing_start_ts = {};
  Timestamp existing_commit_ts = {};
};

// An edge of the wait-for graph. Transactions are identified by start_ts.
struct WaitFor {
  Timestamp waiter = {};
  Timestamp holder = {};
  std::string key = {};
  // Fingerprint64 of the key. Clients compare it with the hashes of their keys.
  std::uint64_t key_hash = 0;
  std::string tag = {};  // The client's opaque label for the waiting statement.

  friend bool operator==(const WaitFor&, const WaitFor&) = default;
};
// Waiting for the lock would close a cycle in the wait-for graph.
struct Deadlock {
  std::string key = {};   // The requested key.
  Timestamp holder = {};  // The transaction that holds it.
  // The edge that leads back to the requesting transaction, with the key that it waits for.
  WaitFor closing = {};
  // The cycle in order. It starts at `holder` and ends with `closing` and then the request itself.
  std::vector<WaitFor> chain = {};

  friend bool operator==(const Deadlock&, const Deadlock&) = default;
};

using KeyError = std::variant<KeyIsLocked, WriteConflict, AlreadyExists, CommitTsExpired,
                              LockNotFound, AlreadyCommitted, TransactionNotFound, PrimaryMismatch,
                              PessimisticLockNotFound, PessimisticLockRolledBack, LockTypeNotMatch,
                              LockUpgradeConflict, SharedLockLost, Deadlock, AssertionFailed>;

// The result of an action. If there are errors, nothing may be written. Otherwise `changes` must be
// written atomically; it is empty if the request has already been carried out.
struct Outcome {
  std::vector<KeyError> errors = {};  // In the order of the request's keys.
  engine::WriteBatch changes = {};
};

// Returns kInvalidArgument if `keys` is empty or has duplicates. `what` names the action in the
// error message.
Status CheckKeys(const std::vector<std::string>& keys, const char* what);

}  // namespace rutile::txn
