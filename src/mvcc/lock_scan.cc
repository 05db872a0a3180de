#include "mvcc/lock_scan.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {

bool Matches(const LockScan& scan, const Lock& lock) {
  return lock.start_ts <= scan.latest &&
         (scan.starts.empty() || scan.starts.contains(lock.start_ts));
}

Result<std::vector<KeyIsLocked>> ScanLocks(const engine::Snapshot& snapshot, const LockScan& scan,
                                           engine::Bounds within) {
  RUTILE_ASSIGN_OR_RETURN(LockScanResult found,
                          ScanLocksPage(snapshot, scan, std::move(within), SIZE_MAX));
  return std::move(found.locks);
}

Result<LockScanResult> ScanLocksPage(const engine::Snapshot& snapshot, const LockScan& scan,
                                     engine::Bounds within, std::size_t max_scanned) {
  if (!scan.lower.empty()) within.lower = std::max(within.lower, LockKey(scan.lower));
  if (!scan.upper.empty()) within.upper = std::min(within.upper, LockKey(scan.upper));
  LockScanResult found;
  if (within.lower >= within.upper) return found;
  const std::unique_ptr<engine::Iterator> iterator =
      snapshot.NewIterator(engine::ColumnFamily::kLock, std::move(within));
  // A paged scan is also limited by bytes, because locks can be large.
  constexpr std::size_t kMaxPageBytes = std::size_t{1} << 20;
  const bool is_paged = max_scanned != SIZE_MAX;
  std::size_t bytes = 0;
  for (iterator->Seek(""); iterator->Valid(); iterator->Next()) {
    if (max_scanned-- == 0 || (is_paged && bytes >= kMaxPageBytes)) {
      RUTILE_ASSIGN_OR_RETURN(found.next, UserKeyOf(iterator->key()));
      break;
    }
    bytes += iterator->value().size();
    RUTILE_ASSIGN_OR_RETURN(Lock lock, DecodeLock(iterator->value()));
    std::vector<Lock> key_locks = std::move(lock.holders);
    if (lock.kind != Lock::Kind::kShared) key_locks.push_back(std::move(lock));
    for (Lock& one : key_locks) {
      if (!Matches(scan, one)) continue;
      RUTILE_ASSIGN_OR_RETURN(std::string key, UserKeyOf(iterator->key()));
      found.locks.push_back({.key = std::move(key), .lock = std::move(one)});
    }
    // Check the limit only between keys, because the caller resumes after the last key returned.
    if (scan.limit != 0 && found.locks.size() >= scan.limit) break;
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return found;
}

}  // namespace rutile::mvcc
