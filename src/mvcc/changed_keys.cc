#include "mvcc/changed_keys.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "mvcc/keys.h"
#include "mvcc/last_change.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

// Returns the commit_ts of the newest put or delete of the key under the iterator, or zero if there
// is none. Leaves the iterator on one of the key's records or just past them.
Result<Timestamp> LastChange(engine::Iterator& iterator, const std::string& lock_key,
                             HintEpoch epoch, std::size_t* scanned_records) {
  while (iterator.Valid()) {
    const std::optional<VersionKeyParts> parts = SplitVersionKey(iterator.key());
    if (!parts || parts->lock_key != lock_key) break;
    ++*scanned_records;
    RUTILE_ASSIGN_OR_RETURN(const Write write, DecodeWrite(iterator.value()));
    if (write.is_version()) return parts->timestamp;
    if (!SeekLastChange(iterator, write, epoch)) iterator.Next();
  }
  return Timestamp();
}

}  // namespace

Result<ChangeScanResult> FindChanges(const engine::Snapshot& snapshot, const ChangeScan& scan,
                                     engine::Bounds within) {
  if (!scan.lower.empty()) within.lower = std::max(within.lower, LockKey(scan.lower));
  if (!scan.upper.empty()) within.upper = std::min(within.upper, LockKey(scan.upper));
  ChangeScanResult found;
  if (within.lower >= within.upper) return found;
  const std::unique_ptr<engine::Iterator> iterator =
      snapshot.NewIterator(engine::ColumnFamily::kWrite, std::move(within));
  std::size_t scanned_records = 0;
  iterator->Seek("");
  while (iterator->Valid()) {
    const std::optional<VersionKeyParts> first = SplitVersionKey(iterator->key());
    if (!first) return Status(Code::kCorruption, "a write record's key has no timestamp");
    const std::string lock_key(first->lock_key);
    RUTILE_ASSIGN_OR_RETURN(std::string key, UserKeyOf(lock_key));
    if (scanned_records >= scan.max_records || found.keys.size() == scan.max_keys) {
      found.next = std::move(key);
      break;
    }
    RUTILE_ASSIGN_OR_RETURN(const Timestamp changed,
                            LastChange(*iterator, lock_key, scan.hint_epoch, &scanned_records));
    if (changed > scan.until) {
      return Status(Code::kFailedPrecondition, "a transaction has committed at " +
                                                   ToString(changed) + ", above " +
                                                   ToString(scan.until));
    }
    if (changed > scan.after && changed != scan.until) found.keys.push_back(std::move(key));
    iterator->Seek(EndOfVersions(lock_key));
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return found;
}

}  // namespace rutile::mvcc
