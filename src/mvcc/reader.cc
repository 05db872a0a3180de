#include "mvcc/reader.h"

#include <cstdint>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "mvcc/keys.h"
#include "mvcc/last_change.h"
#include "mvcc/records.h"
#include "mvcc/value_cursor.h"

namespace rutile::mvcc {

using engine::ColumnFamily;

bool Blocks(const Lock& lock, const View& view) {
  const bool hides = lock.kind == Lock::Kind::kPut || lock.kind == Lock::Kind::kDelete;
  const bool may_be_visible = lock.start_ts <= view.at && lock.min_commit_ts <= view.at;
  return hides && !view.ignores_locks && (may_be_visible || view.must_be_latest) &&
         !view.bypassed.contains(lock.start_ts);
}

bool LatestReadBypassesLock(const Lock& lock, std::string_view lock_key, const View& view) {
  return view.at == kMaxTimestamp && !view.must_be_latest && !lock.is_async_commit &&
         LockKey(lock.primary) == lock_key;
}

Status NotLatestError(Timestamp at) {
  // TiDB retries a statement if a coprocessor's error contains "write conflict".
  return Status(Code::kInvalidArgument,
                "write conflict (RcCheckTs): a key is locked or was written after timestamp " +
                    ToString(at) + "; read again at a new timestamp");
}

Status CheckSafePoint(Timestamp at, Timestamp safe_point) {
  if (at >= safe_point) return {};
  return Status(Code::kNotFound,
                // Users know the first words of this message from TiDB and client-go.
                "GC life time is shorter than transaction duration: timestamp " + ToString(at) +
                    " is older than the safe point " + ToString(safe_point) +
                    ", below which versions are not kept; start a new transaction");
}

Result<ReadResult> Reader::Get(std::string_view key, const View& view) {
  RUTILE_ASSIGN_OR_RETURN(std::optional<Lock> lock, LoadLock(key));
  if (lock && Blocks(*lock, view) && !LatestReadBypassesLock(*lock, LockKey(key), view)) {
    if (!view.committed.contains(lock->start_ts)) {
      return ReadResult(KeyIsLocked{.key = std::string(key), .lock = *std::move(lock)});
    }
    RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> value, LoadValue(key, *lock));
    if (!value) return ReadResult(std::optional<FoundValue>());
    ++stats_.versions;
    return Found(key, {.value = *std::move(value)});
  }
  const Timestamp from = view.must_be_latest || view.detects_newer_data ? kMaxTimestamp : view.at;
  RUTILE_ASSIGN_OR_RETURN(std::optional<Version> record, NewestRecord(key, from));
  if (record && record->commit_ts > view.at) {
    if (view.must_be_latest) {
      return ReadResult(NewerRecord{.key = std::string(key), .commit_ts = record->commit_ts});
    }
    found_newer_record_ = true;
    RUTILE_ASSIGN_OR_RETURN(record, NewestRecord(key, view.at));
  }
  RUTILE_ASSIGN_OR_RETURN(std::optional<Version> version,
                          SkipToVersion(key, std::move(record), view.hint_epoch));
  if (!version || version->write.kind == Write::Kind::kDelete) {
    return ReadResult(std::optional<FoundValue>());
  }
  std::optional<std::string>& value = version->write.short_value;
  if (!value) {
    RUTILE_ASSIGN_OR_RETURN(value, LoadLongValue(key, version->write.start_ts));
  }
  return Found(key, {.value = *std::move(value), .commit_ts = version->commit_ts});
}

ReadResult Reader::Found(std::string_view key, FoundValue found) {
  ++stats_.keys;
  stats_.bytes += key.size() + found.value.size();
  return std::optional(std::move(found));
}

Result<std::optional<Lock>> Reader::LoadLock(std::string_view key) {
  if (!in_memory_.empty()) {
    const auto found = in_memory_.find(key);
    if (found != in_memory_.end()) return std::optional(found->second);
  }
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> bytes,
                          snapshot_.Get(ColumnFamily::kLock, LockKey(key)));
  if (!bytes) return std::optional<Lock>();
  found_stored_lock_ = true;
  RUTILE_ASSIGN_OR_RETURN(Lock lock, DecodeLock(*bytes));
  return std::optional(std::move(lock));
}

Result<std::optional<Version>> Reader::NewestRecord(std::string_view key, Timestamp at) {
  if (!writes_) writes_ = snapshot_.NewVersionCursor();
  std::string target = VersionKey(key, at);
  if (!IsPositionedFor(target)) {
    sought_ = std::move(target);
    writes_->Seek(sought_);
  }
  return CurrentRecord(SplitVersionKey(sought_)->lock_key);
}

bool Reader::IsPositionedFor(std::string_view version_key) const {
  if (!sought_.starts_with(SplitVersionKey(version_key)->lock_key)) return false;
  if (version_key < sought_) return false;
  return writes_->Valid() ? version_key <= writes_->key() : writes_->status().ok();
}

Result<std::optional<Version>> Reader::NextRecord(std::string_view lock_key) {
  sought_.clear();
  writes_->Next();
  return CurrentRecord(lock_key);
}

Result<std::optional<Version>> Reader::CurrentRecord(std::string_view lock_key) {
  if (!writes_->Valid()) {
    RUTILE_RETURN_IF_ERROR(writes_->status());
    return std::optional<Version>();
  }
  const std::optional<VersionKeyParts> parts = SplitVersionKey(writes_->key());
  if (!parts || parts->lock_key != lock_key) return std::optional<Version>();
  ++stats_.versions;
  RUTILE_ASSIGN_OR_RETURN(Write write, DecodeWrite(writes_->value()));
  return std::optional(Version{.commit_ts = parts->timestamp, .write = std::move(write)});
}

Result<std::optional<Version>> Reader::NewestVersion(std::string_view key, Timestamp at) {
  RUTILE_ASSIGN_OR_RETURN(std::optional<Version> record, NewestRecord(key, at));
  return SkipToVersion(key, std::move(record), hints_.epoch);
}

// A key that is often locked but not written has a long run of lock and rollback records. The
// cursor steps over them until one has a hint.
Result<std::optional<Version>> Reader::SkipToVersion(std::string_view key,
                                                     std::optional<Version> record,
                                                     HintEpoch epoch) {
  std::string lock_key;
  while (record && !record->write.is_version()) {
    if (lock_key.empty()) lock_key = LockKey(key);
    sought_.clear();
    if (!SeekLastChange(*writes_, record->write, epoch)) writes_->Next();
    RUTILE_ASSIGN_OR_RETURN(record, CurrentRecord(lock_key));
  }
  return record;
}

Result<std::optional<LastChangeHint>> Reader::HintFor(std::string_view key, Timestamp at) {
  if (!hints_.may_add) return std::optional<LastChangeHint>();
  const ReadStats before = stats_;
  const std::string lock_key = LockKey(key);
  RUTILE_ASSIGN_OR_RETURN(std::optional<Version> record, NewestRecord(key, at.Prev()));
  std::int64_t steps = 0;
  while (record && !record->write.is_version() && !HasValidHint(record->write, hints_.epoch)) {
    ++steps;
    RUTILE_ASSIGN_OR_RETURN(record, NextRecord(lock_key));
  }
  stats_ = before;
  if (steps < kRecordsBetweenHints && !RUTILE_BUGGIFY("buggify mvcc: a hint on a short run")) {
    return std::optional<LastChangeHint>();
  }
  if (record && !record->write.is_version()) return record->write.last_change;
  return std::optional(LastChangeHint{record ? record->commit_ts : Timestamp(), hints_.epoch});
}

Result<std::vector<Version>> Reader::HintsAcross(std::string_view key, Timestamp commit_ts) {
  std::vector<Version> found;
  if (hints_.epoch.IsZero()) return found;
  const ReadStats before = stats_;
  RUTILE_ASSIGN_OR_RETURN(std::optional<Version> record, NewestRecord(key, kMaxTimestamp));
  while (record && record->commit_ts > commit_ts) {
    const std::optional<LastChangeHint>& hint = record->write.last_change;
    if (hint && hint->commit_ts < commit_ts) found.push_back(*record);
    RUTILE_ASSIGN_OR_RETURN(record, NextRecord(LockKey(key)));
  }
  stats_ = before;
  return found;
}

Result<std::optional<Write>> Reader::RecordAt(std::string_view key, Timestamp at) {
  const std::string target = VersionKey(key, at);
  if (IsPositionedFor(target) && (!writes_->Valid() || writes_->key() != target)) {
    return std::optional<Write>();
  }
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> bytes,
                          snapshot_.Get(ColumnFamily::kWrite, target));
  if (!bytes) return std::optional<Write>();
  RUTILE_ASSIGN_OR_RETURN(Write write, DecodeWrite(*bytes));
  return std::optional(std::move(write));
}

Result<TxnCommitRecord> Reader::GetTxnCommitRecord(std::string_view key, Timestamp start_ts) {
  // A commit record is above start_ts, and a rollback record is exactly at it.
  const std::string lock_key = LockKey(key);
  RUTILE_ASSIGN_OR_RETURN(std::optional<Version> record, NewestRecord(key, kMaxTimestamp));
  while (record && record->commit_ts >= start_ts) {
    if (record->write.kind == Write::Kind::kRollback) {
      if (record->commit_ts == start_ts) return TxnCommitRecord(RolledBack());
    } else if (record->write.start_ts == start_ts) {
      return TxnCommitRecord(
          Committed{.commit_ts = record->commit_ts, .write = std::move(record->write)});
    } else if (record->commit_ts == start_ts && record->write.has_overlapped_rollback) {
      return TxnCommitRecord(RolledBack());
    }
    RUTILE_ASSIGN_OR_RETURN(record, NextRecord(lock_key));
  }
  return TxnCommitRecord(Unknown());
}

Result<std::string> Reader::LoadValue(std::string_view key, const Write& write) {
  if (write.short_value) return *write.short_value;
  return LoadLongValue(key, write.start_ts);
}

Result<std::optional<std::string>> Reader::LoadValue(std::string_view key, const Lock& lock) {
  if (lock.kind != Lock::Kind::kPut) return std::optional<std::string>();
  if (lock.short_value) return std::optional(*lock.short_value);
  RUTILE_ASSIGN_OR_RETURN(std::string value, LoadLongValue(key, lock.start_ts));
  return std::optional(std::move(value));
}

Result<std::string> Reader::LoadLongValue(std::string_view key, Timestamp start_ts) {
  RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> value,
                          snapshot_.Get(ColumnFamily::kDefault, VersionKey(key, start_ts)));
  if (!value) return MissingValue(start_ts);
  return *std::move(value);
}

}  // namespace rutile::mvcc
