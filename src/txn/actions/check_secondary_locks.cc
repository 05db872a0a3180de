#include "txn/actions/check_secondary_locks.h"

#include <optional>
#include <utility>
#include <variant>

#include "txn/actions/key_lock.h"
#include "txn/actions/rollback.h"

namespace rutile::txn {

Result<SecondaryLocksOutcome> CheckSecondaryLocks(mvcc::Reader& reader,
                                                  const SecondaryLocksRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys(request.keys, "check of secondary locks"));
  if (request.start_ts.IsZero()) {
    return Status(Code::kInvalidArgument, "check of secondary locks at timestamp zero");
  }
  SecondaryLocksOutcome result;
  for (const std::string& key : request.keys) {
    RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock, KeyLock::Load(reader, key, request.start_ts));
    const std::optional<mvcc::Lock>& lock = key_lock.own();
    // A pessimistic lock counts as no lock, because the key has not been prewritten.
    if (lock && lock->kind != mvcc::Lock::Kind::kPessimistic) {
      result.locks.push_back({.key = key, .lock = *lock});
      continue;
    }
    // One decided key decides the whole transaction, so the other keys need no check.
    result.locks.clear();
    RUTILE_ASSIGN_OR_RETURN(const mvcc::TxnCommitRecord txn_record,
                            reader.GetTxnCommitRecord(key, request.start_ts));
    if (const auto* committed = std::get_if<mvcc::Committed>(&txn_record)) {
      result.commit_ts = committed->commit_ts;
    } else {
      RUTILE_ASSIGN_OR_RETURN(result.outcome,
                              Rollback(reader, {.keys = {key}, .start_ts = request.start_ts}));
    }
    return result;
  }
  return result;
}

}  // namespace rutile::txn
