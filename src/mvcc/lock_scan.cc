#include "mvcc/lock_scan.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {

bool Matches(const LockScan& scan, const Lock& lock) {
  return lock.start <= scan.latest && (scan.starts.empty() || scan.starts.contains(lock.start));
}

Result<std::vector<KeyIsLocked>> ScanLocks(const engine::Snapshot& snapshot, const LockScan& scan,
                                           engine::Bounds within) {
  RUTILE_ASSIGN_OR_RETURN(LocksFound found,
                          ScanSomeLocks(snapshot, scan, std::move(within), SIZE_MAX));
  return std::move(found.locks);
}

Result<LocksFound> ScanSomeLocks(const engine::Snapshot& snapshot, const LockScan& scan,
                                 engine::Bounds within, std::size_t max_looked_at) {
  if (!scan.lower.empty()) within.lower = std::max(within.lower, LockKey(scan.lower));
  if (!scan.upper.empty()) within.upper = std::min(within.upper, LockKey(scan.upper));
  LocksFound found;
  if (within.lower >= within.upper) return found;
  const std::unique_ptr<engine::Iterator> iterator =
      snapshot.NewIterator(engine::Family::kLock, std::move(within));
  // A caller that scans in parts also gets large locks in parts.
  constexpr std::size_t kPartBytes = std::size_t{1} << 20;
  const bool is_in_parts = max_looked_at != SIZE_MAX;
  std::size_t bytes = 0;
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
    if (max_looked_at-- == 0 || (is_in_parts && bytes >= kPartBytes)) {
      RUTILE_ASSIGN_OR_RETURN(found.next, UserKeyOf(iterator->key()));
      break;
    }
    bytes += iterator->value().size();
    RUTILE_ASSIGN_OR_RETURN(Lock lock, DecodeLock(iterator->value()));
    std::vector<Lock> of_key = std::move(lock.holders);
    if (lock.kind != Lock::Kind::kShared) of_key.push_back(std::move(lock));
    for (Lock& one : of_key) {
      if (!Matches(scan, one)) continue;
      RUTILE_ASSIGN_OR_RETURN(std::string key, UserKeyOf(iterator->key()));
      found.locks.push_back({.key = std::move(key), .lock = std::move(one)});
    }
    // Who goes on goes on behind the last key.
    if (scan.limit != 0 && found.locks.size() >= scan.limit) break;
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return found;
}

}  // namespace rutile::mvcc
