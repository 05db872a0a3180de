#include "txn/actions/check_status.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "txn/actions/key_lock.h"
#include "txn/actions/rollback.h"

namespace rutile::txn {
namespace {

using Action = TransactionStatus::Action;

Result<StatusOutcome> RollBack(mvcc::Reader& reader, const StatusRequest& request, Action action) {
  StatusOutcome result;
  result.status.action = action;
  RUTILE_ASSIGN_OR_RETURN(
      result.outcome, Rollback(reader, {.keys = {request.primary}, .start_ts = request.start_ts}));
  return result;
}

// Removes an expired pessimistic lock and leaves no record.
StatusOutcome Unlock(const KeyLock& key_lock) {
  StatusOutcome result;
  result.status.action = Action::kTtlExpirePessimisticRollback;
  key_lock.Remove(&result.outcome.changes);
  return result;
}

// A caller that encountered a prewritten lock knows the transaction's final primary key. A
// pessimistic lock on that key that names another primary is left over from an abandoned statement.
bool IsStalePessimisticLock(const mvcc::Lock& lock, const StatusRequest& request) {
  return request.must_be_primary && !request.resolving_pessimistic &&
         lock.kind == mvcc::Lock::Kind::kPessimistic && lock.primary != request.primary;
}

// Readers below min_commit_ts need not wait, so it is pushed above the caller. That is done only if
// the lock has a min_commit_ts, since otherwise its client does not expect a lower bound. It is
// never done for async commit, where the locks' min_commit_ts values define the commit_ts.
bool ShouldPushMinCommitTs(const mvcc::Lock& lock, const StatusRequest& request) {
  return !lock.is_async_commit && !lock.min_commit_ts.IsZero() &&
         request.caller_start_ts != mvcc::kMaxTimestamp &&
         request.caller_start_ts >= lock.min_commit_ts;
}

StatusOutcome ReportUndecided(const StatusRequest& request, const KeyLock& key_lock) {
  StatusOutcome result;
  mvcc::Lock lock = *key_lock.own();
  if (ShouldPushMinCommitTs(lock, request)) {
    lock.min_commit_ts = std::max(request.caller_start_ts.Next(), request.current_ts);
    key_lock.Put(lock, &result.outcome.changes);
  }
  // A read of the latest version (at kMaxTimestamp) need not wait for a later commit.
  const bool is_pushed =
      request.caller_start_ts == mvcc::kMaxTimestamp ||
      (!request.caller_start_ts.IsZero() && lock.min_commit_ts > request.caller_start_ts);
  if (is_pushed) result.status.action = Action::kMinCommitPushed;
  result.status.lock = std::move(lock);
  return result;
}

}  // namespace

Result<StatusOutcome> CheckStatus(mvcc::Reader& reader, const StatusRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys({request.primary}, "status"));
  if (request.start_ts.IsZero()) return Status(Code::kInvalidArgument, "status at timestamp zero");
  RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock,
                          KeyLock::Load(reader, request.primary, request.start_ts));
  const std::optional<mvcc::Lock>& lock = key_lock.own();
  StatusOutcome result;
  if (lock && !IsStalePessimisticLock(*lock, request)) {
    if (request.must_be_primary && lock->primary != request.primary) {
      result.outcome.errors.emplace_back(PrimaryMismatch{.key = request.primary, .lock = *lock});
      return result;
    }
    if (lock->is_async_commit && !request.force_sync_commit) {
      result.status.lock = lock;
      return result;
    }
    if (lock->IsExpired(request.current_ts)) {
      const bool is_pessimistic = lock->kind == mvcc::Lock::Kind::kPessimistic;
      if (is_pessimistic && request.resolving_pessimistic) return Unlock(key_lock);
      return RollBack(reader, request, Action::kTtlExpireRollback);
    }
    return ReportUndecided(request, key_lock);
  }
  RUTILE_ASSIGN_OR_RETURN(const mvcc::TxnCommitRecord txn_record,
                          reader.GetTxnCommitRecord(request.primary, request.start_ts));
  if (const auto* committed = std::get_if<mvcc::Committed>(&txn_record)) {
    result.status.commit_ts = committed->commit_ts;
  } else if (std::holds_alternative<mvcc::Unknown>(txn_record)) {
    if (request.rollback_if_absent && request.resolving_pessimistic) {
      result.status.action = Action::kLockNotExistDoNothing;
      return result;
    }
    if (request.rollback_if_absent) return RollBack(reader, request, Action::kLockNotExistRollback);
    result.outcome.errors.emplace_back(
        TransactionNotFound{.primary = request.primary, .start_ts = request.start_ts});
    return result;
  }
  if (lock) key_lock.Remove(&result.outcome.changes);  // It is a stale pessimistic lock.
  return result;
}

}  // namespace rutile::txn
