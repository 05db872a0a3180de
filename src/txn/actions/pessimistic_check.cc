#include "txn/actions/pessimistic_check.h"

#include <utility>

namespace rutile::txn {
namespace {

using mvcc::Lock;
using mvcc::Write;
using Check = Mutation::Check;

bool IsRollback(const Write& record) {
  return record.kind == Write::Kind::kRollback || record.has_overlapped_rollback;
}

KeyError NotFound(const PrewriteRequest& request, const Mutation& mutation) {
  return PessimisticLockNotFound{.key = mutation.key, .start_ts = request.start_ts};
}

// Checks the write records of a key that has no pessimistic lock for a rollback or a conflict.
Result<std::optional<KeyError>> CheckRecords(mvcc::Reader& reader, const PrewriteRequest& request,
                                             const Mutation& mutation) {
  const bool from_start = mutation.check == Check::kConstraint;
  const auto conflict = [&](const mvcc::Version& record, WriteConflict::Reason reason) {
    return std::optional<KeyError>(WriteConflict{.key = mutation.key,
                                                 .primary = request.primary,
                                                 .start_ts = request.start_ts,
                                                 .conflict_start_ts = record.write.start_ts,
                                                 .conflict_commit_ts = record.commit_ts,
                                                 .reason = reason});
  };
  RUTILE_ASSIGN_OR_RETURN(
      const std::optional<mvcc::Version> newer,
      NewestChange(reader, mutation.key, from_start ? request.start_ts : request.for_update_ts));
  if (newer && from_start) return conflict(*newer, WriteConflict::Reason::kDeferredConstraint);
  if (newer) return std::optional(NotFound(request, mutation));
  RUTILE_ASSIGN_OR_RETURN(const std::optional<Write> record,
                          reader.RecordAt(mutation.key, request.start_ts));
  if (!record || !IsRollback(*record)) return std::optional<KeyError>();
  return conflict({.commit_ts = request.start_ts, .write = *record},
                  WriteConflict::Reason::kRolledBack);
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

}  // namespace

Result<std::optional<KeyError>> CheckPessimistic(mvcc::Reader& reader,
                                                 const PrewriteRequest& request,
                                                 const Mutation& mutation,
                                                 const KeyLock& key_lock) {
  const bool is_shared = mutation.kind == Mutation::Kind::kSharedLock;
  const bool must_be_locked = is_shared || mutation.check == Check::kLocked;
  if (const Lock* other = key_lock.blocking_lock()) {
    KeyIsLocked locked = {.key = mutation.key, .lock = *other};
    if (is_shared != key_lock.is_shared()) return std::optional<KeyError>(std::move(locked));
    if (must_be_locked) return std::optional(NotFound(request, mutation));
    // A TTL of zero makes the client resolve the lock at once. It must not wait, because it holds
    // locks itself and the deadlock detector does not see prewrites.
    locked.lock.ttl_ms = 0;
    return std::optional<KeyError>(std::move(locked));
  }
  // A missing shared lock cannot be replaced by a check of the records, because the other holders
  // leave records too.
  if (is_shared && !key_lock.own()) return std::optional(NotFound(request, mutation));
  if (!must_be_locked) return CheckRecords(reader, request, mutation);
  if (!key_lock.own()) return CheckWithoutLock(reader, request, mutation);
  const std::optional<Timestamp>& expected = mutation.expected_for_update_ts;
  if (!expected || *expected == key_lock.own()->for_update_ts) return std::optional<KeyError>();
  return std::optional(NotFound(request, mutation));
}

Result<bool> WasRolledBack(mvcc::Reader& reader, const std::string& key, Timestamp start_ts) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<Write> record, reader.RecordAt(key, start_ts));
  return record && IsRollback(*record);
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
