#include "kv/txn/status_guard.h"

#include <algorithm>
#include <set>
#include <string_view>

namespace rutile::kv {

Result<std::optional<TxnStatusQuery>> RequiredStatusQuery(mvcc::Reader& reader,
                                                          const std::vector<std::string>& keys,
                                                          mvcc::Timestamp start_ts,
                                                          const StatusGuard& guard) {
  std::optional<TxnStatusQuery> query;
  const std::set<std::string_view> included(keys.begin(), keys.end());
  for (const std::string& key : keys) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Lock> stored, reader.LoadLock(key));
    const mvcc::Lock* lock = stored ? stored->FindByStartTs(start_ts) : nullptr;
    if (lock == nullptr || lock->kind == mvcc::Lock::Kind::kPessimistic) continue;
    if (!guard.expired_at.IsZero() && !lock->IsExpired(guard.expired_at)) continue;
    const bool is_covered = (guard.covers_async_commit && lock->is_async_commit) ||
                            (guard.covers_secondaries && !included.contains(lock->primary));
    if (!is_covered) continue;
    query = TxnStatusQuery{.start_ts = start_ts, .primary = lock->primary, .level = guard.level};
    // The command itself rolls back the primary. A query that did so would be guarded in turn.
    if (lock->primary == key) query->level = std::min(guard.level, TxnStatusQuery::Level::kDecide);
    break;
  }
  return query;
}

}  // namespace rutile::kv
