#include "txn/actions/flashback.h"

#include <optional>
#include <utility>

#include "base/check.h"
#include "mvcc/keys.h"
#include "txn/actions/commit_record.h"
#include "txn/actions/rollback.h"

namespace rutile::txn {
namespace {

using mvcc::Version;
using mvcc::Write;

Status FlashbackKey(mvcc::Reader& reader, const FlashbackRequest& request, const std::string& key,
                    Outcome* outcome) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<Version> newest,
                          reader.NewestVersion(key, mvcc::kMaxTimestamp));
  if (newest && newest->commit_ts == request.commit_ts) return {};
  RUTILE_ASSIGN_OR_RETURN(const std::optional<Version> old,
                          reader.NewestVersion(key, request.version));
  Write write = {.kind = Write::Kind::kDelete, .start_ts = request.start_ts};
  if (old && old->write.kind == Write::Kind::kPut) {
    write.kind = Write::Kind::kPut;
    write.short_value = old->write.short_value;
    if (!write.short_value) {
      RUTILE_ASSIGN_OR_RETURN(std::string value, reader.LoadValue(key, old->write));
      outcome->changes.Put(engine::ColumnFamily::kDefault, mvcc::VersionKey(key, request.start_ts),
                           std::move(value));
    }
  }
  return AddCommitRecord(reader, key, request.commit_ts, std::move(write), outcome);
}

// Adds all changes of the rollback except the one to the lock CF. The caller deletes the lock
// record once for all its holders.
Status RollBackLock(mvcc::Reader& reader, const std::string& key, Timestamp start_ts,
                    Outcome* outcome) {
  RUTILE_ASSIGN_OR_RETURN(const Outcome rollback,
                          Rollback(reader, {.keys = {key}, .start_ts = start_ts}));
  RUTILE_CHECK(rollback.errors.empty(),
               "rollback of a locked key failed: its transaction is committed");
  for (const engine::WriteBatch::Change& change : rollback.changes.changes()) {
    if (change.family != engine::ColumnFamily::kLock) outcome->changes.Add(change);
  }
  return {};
}

}  // namespace

Result<FlashbackOutcome> Flashback(mvcc::Reader& reader, const FlashbackRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys(request.keys, "flashback"));
  FlashbackOutcome result;
  for (const std::string& key : request.keys) {
    if (result.done > 0 && result.outcome.changes.size_bytes() >= request.max_bytes) break;
    RUTILE_RETURN_IF_ERROR(FlashbackKey(reader, request, key, &result.outcome));
    ++result.done;
  }
  return result;
}

Result<Outcome> RollBackLocks(mvcc::Reader& reader, const std::vector<std::string>& keys) {
  RUTILE_RETURN_IF_ERROR(CheckKeys(keys, "rollback"));
  Outcome outcome;
  for (const std::string& key : keys) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Lock> lock, reader.LoadLock(key));
    if (!lock) continue;
    if (lock->kind != mvcc::Lock::Kind::kShared) {
      RUTILE_RETURN_IF_ERROR(RollBackLock(reader, key, lock->start_ts, &outcome));
    }
    for (const mvcc::Lock& holder : lock->holders) {
      RUTILE_RETURN_IF_ERROR(RollBackLock(reader, key, holder.start_ts, &outcome));
    }
    outcome.changes.Delete(engine::ColumnFamily::kLock, mvcc::LockKey(key));
  }
  return outcome;
}

}  // namespace rutile::txn
