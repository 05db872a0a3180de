#include "kv/txn/status_guard.h"

#include <algorithm>
#include <utility>

namespace rutile::kv {
namespace {

// Returns whether a command on `keys` removes the primary lock too, and so decides the transaction
// atomically. The primary may have been committed since the keys were chosen.
Result<bool> RemovesPrimaryLock(mvcc::Reader& reader, const std::vector<std::string>& keys,
                                const mvcc::Lock& lock) {
  if (std::ranges::find(keys, lock.primary) == keys.end()) return false;
  RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Lock> stored, reader.LoadLock(lock.primary));
  return stored && stored->FindByStartTs(lock.start_ts) != nullptr;
}

}  // namespace

Result<std::optional<TxnStatusQuery>> RequiredStatusQuery(mvcc::Reader& reader,
                                                          const std::vector<std::string>& keys,
                                                          mvcc::Timestamp start_ts,
                                                          const StatusGuard& guard) {
  std::optional<std::string> removed_primary;
  for (const std::string& key : keys) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Lock> stored, reader.LoadLock(key));
    const mvcc::Lock* lock = stored ? stored->FindByStartTs(start_ts) : nullptr;
    if (lock == nullptr || lock->kind == mvcc::Lock::Kind::kPessimistic) continue;
    if (!guard.expired_at.IsZero() && !lock->IsExpired(guard.expired_at)) continue;
    if (!guard.covers_async_commit || !lock->is_async_commit) {
      if (!guard.covers_secondaries || lock->primary == removed_primary) continue;
      RUTILE_ASSIGN_OR_RETURN(const bool is_removed, RemovesPrimaryLock(reader, keys, *lock));
      if (is_removed) {
        removed_primary = lock->primary;
        continue;
      }
    }
    TxnStatusQuery query{.start_ts = start_ts, .primary = lock->primary, .level = guard.level};
    // A query aborts with a command on the primary alone, which must not abort in turn.
    if (keys.size() == 1 && lock->primary == key) {
      query.level = std::min(guard.level, TxnStatusQuery::Level::kDecide);
    }
    return std::optional(std::move(query));
  }
  return std::optional<TxnStatusQuery>();
}

}  // namespace rutile::kv
