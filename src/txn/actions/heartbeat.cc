#include "txn/actions/heartbeat.h"

#include <optional>

#include "txn/actions/key_lock.h"

namespace rutile::txn {

Result<HeartbeatOutcome> Heartbeat(mvcc::Reader& reader, const HeartbeatRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys({request.primary}, "heartbeat"));
  if (request.start_ts.IsZero())
    return Status(Code::kInvalidArgument, "heartbeat at timestamp zero");
  HeartbeatOutcome result;
  RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock,
                          KeyLock::Load(reader, request.primary, request.start_ts));
  std::optional<mvcc::Lock> lock = key_lock.own();
  if (!lock) {
    result.outcome.errors.emplace_back(
        TransactionNotFound{.primary = request.primary, .start_ts = request.start_ts});
    return result;
  }
  const bool raises_ttl = lock->ttl_ms < request.ttl_ms;
  // Only pipelined transactions may raise it. Others may derive their commit_ts from the
  // min_commit_ts that their locks had when they were written.
  const bool raises_min_commit_ts =
      lock->generation != 0 && lock->min_commit_ts < request.min_commit_ts;
  if (raises_ttl) lock->ttl_ms = request.ttl_ms;
  if (raises_min_commit_ts) lock->min_commit_ts = request.min_commit_ts;
  if (raises_ttl || raises_min_commit_ts) key_lock.Put(*lock, &result.outcome.changes);
  result.ttl_ms = lock->ttl_ms;
  return result;
}

}  // namespace rutile::txn
