#include "txn/actions/pessimistic_rollback.h"

#include <optional>

#include "txn/actions/key_lock.h"

namespace rutile::txn {

Result<Outcome> PessimisticRollback(mvcc::Reader& reader,
                                    const PessimisticRollbackRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys(request.keys, "pessimistic rollback"));
  Outcome outcome;
  for (const std::string& key : request.keys) {
    RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock, KeyLock::Load(reader, key, request.start_ts));
    const std::optional<mvcc::Lock>& lock = key_lock.own();
    if (!lock || lock->kind != mvcc::Lock::Kind::kPessimistic ||
        lock->for_update_ts > request.for_update_ts) {
      continue;
    }
    key_lock.Remove(&outcome.changes);
  }
  return outcome;
}

}  // namespace rutile::txn
