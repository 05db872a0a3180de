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
  if (request.start.IsZero()) {
    return Status(Code::kInvalidArgument, "check of secondary locks at timestamp zero");
  }
  SecondaryLocksOutcome result;
  for (const std::string& key : request.keys) {
    RUTILE_ASSIGN_OR_RETURN(const KeyLock at, KeyLock::Load(reader, key, request.start));
    const std::optional<mvcc::Lock>& lock = at.own();
    // A pessimistic one says that the key is not prewritten, as none does.
    if (lock && lock->kind != mvcc::Lock::Kind::kPessimistic) {
      result.locks.push_back({.key = key, .lock = *lock});
      continue;
    }
    // One key that is decided decides for all: no need to look at the others.
    result.locks.clear();
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Fate fate, reader.FateOf(key, request.start));
    if (const auto* committed = std::get_if<mvcc::Committed>(&fate)) {
      result.commit = committed->commit;
    } else {
      RUTILE_ASSIGN_OR_RETURN(result.outcome,
                              Rollback(reader, {.keys = {key}, .start = request.start}));
    }
    return result;
  }
  return result;
}

}  // namespace rutile::txn
