#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

struct StatusRequest {
  std::string primary = {};
  Timestamp start_ts = {};
  // The start_ts of the caller, usually a reader. Zero means that no reader is waiting.
  Timestamp caller_start_ts = {};
  Timestamp current_ts = {};  // The time against which the TTL is checked.
  // If there is no trace of the transaction, roll it back so that a late prewrite fails. Otherwise
  // that case is a TransactionNotFound error.
  bool rollback_if_absent = false;
  // Verify that the lock on `primary` names this key as the primary. The lock that the caller
  // encountered may be from an earlier statement that had another primary.
  bool must_be_primary = false;
  // Treat an async-commit lock like any other, because another key of the transaction has fallen
  // back to 2PC.
  bool force_sync_commit = false;
  // The caller encountered a pessimistic lock. Its transaction may have continued with another
  // primary, so no rollback record may be left that would keep it from locking this key.
  bool resolving_pessimistic = false;
};

// The status of a transaction according to its primary key, and the action that the check took.
struct TransactionStatus {
  enum class Action : std::uint8_t {
    kNone,
    kTtlExpireRollback,     // Rolled back because the lock's TTL has expired.
    kLockNotExistRollback,  // Rolled back before its prewrite arrived.
    kMinCommitPushed,       // It will commit above the caller, which need not wait.
    // These two occur only with `resolving_pessimistic`, and leave no rollback record. The first
    // removed an expired pessimistic lock. The second found no lock and did nothing.
    kTtlExpirePessimisticRollback,
    kLockNotExistDoNothing,
  };
  Action action = Action::kNone;
  // The primary lock after the check, if the transaction is still undecided.
  std::optional<mvcc::Lock> lock = {};
  // Nonzero if the transaction is committed. With neither this nor `lock`, it is rolled back.
  Timestamp commit_ts = {};
};

struct StatusOutcome {
  Outcome outcome = {};  // Has at most one error.
  TransactionStatus status = {};
};

// Implements CheckTxnStatus. It determines a transaction's status from its primary key, for a
// caller that has encountered one of its locks, and rolls it back if its TTL has expired.
//
// An async-commit lock is left alone whatever its age, because the transaction may already be
// committed by the locks on all its keys. CheckSecondaryLocks() decides that.
//
// The general contract of Prewrite() applies.
Result<StatusOutcome> CheckStatus(mvcc::Reader& reader, const StatusRequest& request);

}  // namespace rutile::txn
