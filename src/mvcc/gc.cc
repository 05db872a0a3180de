#include "mvcc/gc.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "mvcc/gc_classifier.h"
#include "mvcc/keys.h"
#include "mvcc/reader.h"
#include "mvcc/records.h"

namespace rutile::mvcc {
namespace {

using engine::ColumnFamily;

}  // namespace

Result<GcScanResult> FindGarbage(const engine::Snapshot& snapshot, const GcScan& scan,
                                 engine::Bounds within) {
  if (!scan.lower.empty()) within.lower = std::max(within.lower, LockKey(scan.lower));
  GcScanResult found;
  Reader reader(snapshot);
  if (!within.upper.empty() && within.lower >= within.upper) return found;
  within.is_bulk = true;
  const std::unique_ptr<engine::Iterator> iterator =
      snapshot.NewIterator(ColumnFamily::kWrite, std::move(within));
  iterator->Seek("");
  while (iterator->Valid()) {
    const std::optional<VersionKeyParts> first = SplitVersionKey(iterator->key());
    if (!first) return Status(Code::kCorruption, "a write record's key has no timestamp");
    const std::string lock_key(first->lock_key);
    RUTILE_ASSIGN_OR_RETURN(std::string key, UserKeyOf(lock_key));
    if (found.scanned_records >= scan.max_records) {
      found.next = std::move(key);
      break;
    }
    GcClassifier classifier(scan.safe_point);
    std::vector<GarbageRecord> garbage;
    for (; iterator->Valid(); iterator->Next()) {
      const std::optional<VersionKeyParts> parts = SplitVersionKey(iterator->key());
      if (!parts || parts->lock_key != lock_key) break;
      RUTILE_ASSIGN_OR_RETURN(const Write write, DecodeWrite(iterator->value()));
      const GcClassifier::Verdict verdict = classifier.Classify(parts->timestamp, write);
      if (verdict != GcClassifier::Verdict::kNeeded) {
        garbage.push_back({.commit_ts = parts->timestamp,
                           .start_ts = write.start_ts,
                           .has_long_value = HasLongValue(write),
                           .is_latest_delete = verdict == GcClassifier::Verdict::kLatestDelete});
      }
      ++found.scanned_records;
      if (parts->timestamp >= scan.safe_point) ++found.recent_records;
    }
    if (garbage.empty()) continue;
    RUTILE_ASSIGN_OR_RETURN(const std::optional<Lock> lock, reader.LoadLock(key));
    if (lock && StartedBeforeSafePoint(*lock, scan.safe_point)) continue;
    found.keys.push_back({.key = std::move(key), .records = std::move(garbage)});
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return found;
}

void RemoveGarbage(const KeyGarbage& garbage, engine::WriteBatch* changes) {
  const std::string lock_key = LockKey(garbage.key);
  for (const GarbageRecord& record : garbage.records) {
    std::string version = VersionOfLockKey(lock_key, record.commit_ts);
    if (record.is_latest_delete) {
      changes->DeleteRange(ColumnFamily::kWrite, std::move(version), EndOfVersions(lock_key));
    } else {
      changes->Delete(ColumnFamily::kWrite, std::move(version));
    }
    if (record.has_long_value) {
      changes->Delete(ColumnFamily::kDefault, VersionOfLockKey(lock_key, record.start_ts));
    }
  }
}

}  // namespace rutile::mvcc
