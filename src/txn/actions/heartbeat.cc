#include "txn/actions/heartbeat.h"

#include <optional>

#include "txn/actions/key_lock.h"

namespace rutile::txn {

Result<HeartbeatOutcome> Heartbeat(mvcc::Reader& reader, const HeartbeatRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys({request.primary}, "heartbeat"));
  if (request.start.IsZero()) return Status(Code::kInvalidArgument, "heartbeat at timestamp zero");
  HeartbeatOutcome result;
  RUTILE_ASSIGN_OR_RETURN(const KeyLock at, KeyLock::Load(reader, request.primary, request.start));
  std::optional<mvcc::Lock> lock = at.own();
  if (!lock) {
    result.outcome.errors.emplace_back(
        TransactionNotFound{.primary = request.primary, .start = request.start});
    return result;
  }
  const bool prolongs = lock->ttl_ms < request.ttl_ms;
  // Another's commit may be chosen by what its locks had said when they were written.
  const bool defers = lock->generation != 0 && lock->min_commit < request.min_commit;
  if (prolongs) lock->ttl_ms = request.ttl_ms;
  if (defers) lock->min_commit = request.min_commit;
  if (prolongs || defers) at.Put(*lock, &result.outcome.changes);
  result.ttl_ms = lock->ttl_ms;
  return result;
}

}  // namespace rutile::txn
