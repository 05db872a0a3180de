#include "txn/actions/rollback.h"

#include <optional>
#include <utility>
#include <variant>

#include "mvcc/keys.h"
#include "mvcc/records.h"
#include "txn/actions/key_lock.h"

namespace rutile::txn {
namespace {

using engine::ColumnFamily;
using mvcc::Lock;
using mvcc::Write;

// Removes the transaction's lock on `key`, if there is one, and records the rollback so that a late
// prewrite fails. It is idempotent. If the key cannot be rolled back, it adds an error to
// `outcome`.
Status RollbackKey(mvcc::Reader& reader, const RollbackRequest& request, const std::string& key,
                   Outcome* outcome) {
  const Timestamp start_ts = request.start_ts;
  RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock, KeyLock::Load(reader, key, start_ts));
  if (const std::optional<Lock>& lock = key_lock.own()) {
    const Timestamp now = request.current_ts;
    if (!now.IsZero() && (lock->is_async_commit || !lock->IsExpired(now))) {
      outcome->errors.emplace_back(KeyIsLocked{.key = key, .lock = *lock});
      return {};
    }
    key_lock.Remove(&outcome->changes);
    if (lock->kind == Lock::Kind::kPut && !lock->short_value) {
      outcome->changes.Delete(ColumnFamily::kDefault, mvcc::VersionKey(key, start_ts));
    }
  } else {
    RUTILE_ASSIGN_OR_RETURN(const mvcc::TxnCommitRecord txn_record,
                            reader.GetTxnCommitRecord(key, start_ts));
    if (const auto* committed = std::get_if<mvcc::Committed>(&txn_record)) {
      outcome->errors.emplace_back(AlreadyCommitted{.key = key, .commit_ts = committed->commit_ts});
      return {};
    }
    if (std::holds_alternative<mvcc::RolledBack>(txn_record)) return {};
  }
  // If another transaction committed at this start_ts, flag its record as an overlapped rollback.
  RUTILE_ASSIGN_OR_RETURN(std::optional<Write> record, reader.RecordAt(key, start_ts));
  if (record) {
    record->has_overlapped_rollback = true;
  } else {
    record = Write{.kind = Write::Kind::kRollback, .start_ts = start_ts};
    // The owner of another lock may commit below this record, and would have to rewrite every hint
    // that was added while it held the lock.
    if (key_lock.blocking_lock() == nullptr) {
      RUTILE_ASSIGN_OR_RETURN(record->last_change, reader.HintFor(key, start_ts));
    }
  }
  outcome->changes.Put(ColumnFamily::kWrite, mvcc::VersionKey(key, start_ts),
                       mvcc::EncodeWrite(*record));
  return {};
}

}  // namespace

Result<Outcome> Rollback(mvcc::Reader& reader, const RollbackRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys(request.keys, "rollback"));
  if (request.start_ts.IsZero())
    return Status(Code::kInvalidArgument, "rollback at timestamp zero");
  Outcome outcome;
  for (const std::string& key : request.keys) {
    RUTILE_RETURN_IF_ERROR(RollbackKey(reader, request, key, &outcome));
  }
  if (!outcome.errors.empty()) outcome.changes.Clear();
  return outcome;
}

}  // namespace rutile::txn
