#include "txn/actions/pessimistic_check.h"

#include <utility>
#include <variant>

namespace rutile::txn {
namespace {

using mvcc::Lock;
using mvcc::Write;
using Check = Mutation::Check;

KeyError NotFound(const PrewriteRequest& request, const Mutation& mutation) {
  return PessimisticLockNotFound{.key = mutation.key, .start_ts = request.start_ts};
}

// Checks the write records of a key that has no pessimistic lock for a rollback or a conflict.
Result<std::optional<KeyError>> CheckRecords(mvcc::Reader& reader, const PrewriteRequest& request,
                                             const Mutation& mutation) {
  const bool from_start = mutation.check == Check::kConstraint;
  WriteConflict conflict = {
      .key = mutation.key, .primary = request.primary, .start_ts = request.start_ts};
  RUTILE_ASSIGN_OR_RETURN(const bool rolled_back,
                          WasRolledBack(reader, mutation.key, request.start_ts));
  if (rolled_back) {
    conflict.conflict_start_ts = conflict.conflict_commit_ts = request.start_ts;
    conflict.reason = WriteConflict::Reason::kRolledBack;
    return std::optional<KeyError>(std::move(conflict));
  }
  RUTILE_ASSIGN_OR_RETURN(
      const std::optional<mvcc::Version> newer,
      NewestChange(reader, mutation.key, from_start ? request.start_ts : request.for_update_ts));
  if (!newer) return std::optional<KeyError>();
  if (!from_start) return std::optional(NotFound(request, mutation));
  conflict.conflict_start_ts = newer->write.start_ts;
  conflict.conflict_commit_ts = newer->commit_ts;
  conflict.reason = WriteConflict::Reason::kDeferredConstraint;
  return std::optional<KeyError>(std::move(conflict));
}

// Handles a missing pessimistic lock, which was lost or removed after its TTL. If the key has no
// record at or above start_ts, what the transaction read under the lock is still valid.
Result<std::optional<KeyError>> CheckWithoutLock(mvcc::Reader& reader,
                                                 const PrewriteRequest& request,
                                                 const Mutation& mutation) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Version> newest,
                          reader.NewestRecord(mutation.key, mvcc::kMaxTimestamp));
  if (!newest || newest->commit_ts < request.start_ts) return std::optional<KeyError>();
  return std::optional(NotFound(request, mutation));
}

Result<std::optional<KeyError>> FindError(mvcc::Reader& reader, const PrewriteRequest& request,
                                          const Mutation& mutation, const KeyLock& key_lock) {
  // A missing shared lock cannot be replaced by a check of the records, because the other holders
  // leave records too.
  const bool is_shared = mutation.kind == Mutation::Kind::kSharedLock;
  if (is_shared && !key_lock.own()) return std::optional(NotFound(request, mutation));
  const bool must_be_locked = is_shared || mutation.check == Check::kLocked;
  if (const Lock* other = key_lock.blocking_lock()) {
    if (must_be_locked) return std::optional(NotFound(request, mutation));
    KeyIsLocked locked = {.key = mutation.key, .lock = *other};
    // This transaction holds the lock on another key that protects this one, so the other
    // transaction cannot be alive. A TTL of zero makes clients resolve its lock immediately.
    if (mutation.check == Check::kNone) locked.lock.ttl_ms = 0;
    return std::optional<KeyError>(std::move(locked));
  }
  if (!must_be_locked) return CheckRecords(reader, request, mutation);
  if (!key_lock.own()) return CheckWithoutLock(reader, request, mutation);
  const std::optional<Timestamp>& expected = mutation.expected_for_update_ts;
  if (!expected || *expected == key_lock.own()->for_update_ts) return std::optional<KeyError>();
  return std::optional(NotFound(request, mutation));
}

}  // namespace

Result<PessimisticCheck> CheckPessimistic(mvcc::Reader& reader, const PrewriteRequest& request,
                                          const Mutation& mutation, const KeyLock& key_lock) {
  PessimisticCheck check;
  RUTILE_ASSIGN_OR_RETURN(check.error, FindError(reader, request, mutation, key_lock));
  if (!check.error) return check;
  // If the transaction has already committed the key, later changes are no reason to fail.
  RUTILE_ASSIGN_OR_RETURN(const mvcc::TxnCommitRecord txn_record,
                          reader.GetTxnCommitRecord(mutation.key, request.start_ts));
  if (const auto* committed = std::get_if<mvcc::Committed>(&txn_record)) {
    check = PessimisticCheck{.committed = committed->commit_ts};
  }
  return check;
}

Result<bool> WasRolledBack(mvcc::Reader& reader, const std::string& key, Timestamp start_ts) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<Write> record, reader.RecordAt(key, start_ts));
  return record && (record->kind == Write::Kind::kRollback || record->has_overlapped_rollback);
}

Result<std::optional<mvcc::Version>> NewestChange(mvcc::Reader& reader, const std::string& key,
                                                  Timestamp since) {
  for (Timestamp at = mvcc::kMaxTimestamp; at > since;) {
    RUTILE_ASSIGN_OR_RETURN(std::optional<mvcc::Version> record, reader.NewestRecord(key, at));
    if (!record || record->commit_ts <= since) break;
    if (record->write.kind != Write::Kind::kRollback) return record;
    at = record->commit_ts.Prev();
  }
  return std::optional<mvcc::Version>();
}

}  // namespace rutile::txn
