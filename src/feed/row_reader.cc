#include "feed/row_reader.h"

#include <utility>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "feed/replica_view.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/last_change.h"
#include "mvcc/records.h"

namespace rutile::feed {
namespace {

// An import has timestamps of its own choice, which may be below resolved timestamps.
bool IsImported(const mvcc::Write& write, mvcc::Timestamp commit_ts) {
  return write.start_ts == commit_ts || (write.source & mvcc::kSourceImport) != 0;
}

Result<mvcc::VersionKeyParts> SplitWriteKey(std::string_view engine_key) {
  const std::optional<mvcc::VersionKeyParts> parts = mvcc::SplitVersionKey(engine_key);
  if (!parts) return Status(Code::kCorruption, "a key of the write CF has no timestamp");
  return *parts;
}

}  // namespace

Result<Version> ParseVersion(std::string_view engine_key) {
  if (engine_key.starts_with(codec::kRawHistoryPrefix)) {
    RUTILE_ASSIGN_OR_RETURN(kv::RawHistoryKeyParts parts, kv::SplitRawHistoryKey(engine_key));
    return Version{.mode = Mode::kRawHistory, .key = std::move(parts.key), .ts = parts.timestamp};
  }
  RUTILE_ASSIGN_OR_RETURN(const mvcc::VersionKeyParts parts, SplitWriteKey(engine_key));
  return Version{.key = std::string(codec::UserKey(parts.lock_key)), .ts = parts.timestamp};
}

Result<Row> RawRow(std::string_view stored_key, const kv::RawChange& change, bool is_key_encoded) {
  Row row{.key = std::string(stored_key)};
  if (is_key_encoded) {
    std::optional<std::string> key = codec::DecodeMemcomparable(&stored_key);
    if (!key) return Status(Code::kCorruption, "a raw key is not memcomparable-encoded");
    row.key = *std::move(key);
  }
  if (change.value) {
    RUTILE_ASSIGN_OR_RETURN(const kv::RawValue raw, kv::DecodeRawValue(*change.value));
    row.value = raw.value;
    row.expires_at = raw.expires_at;
  }
  if (change.old_value) {
    RUTILE_ASSIGN_OR_RETURN(const kv::RawValue raw, kv::DecodeRawValue(*change.old_value));
    row.old_value = raw.value;
  }
  return row;
}

Result<std::optional<Row>> RowReader::Read(std::string_view engine_key, bool wants_old_value) {
  if (engine_key.starts_with(codec::kRawHistoryPrefix)) return ReadRaw(engine_key);
  return ReadTransactional(engine_key, wants_old_value);
}

Result<std::optional<Row>> RowReader::ReadRaw(std::string_view engine_key) const {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> record,
                          snapshot_.Get(engine::ColumnFamily::kWrite, engine_key));
  if (!record) return std::optional<Row>();
  RUTILE_ASSIGN_OR_RETURN(const kv::RawHistoryKeyParts parts, kv::SplitRawHistoryKey(engine_key));
  RUTILE_ASSIGN_OR_RETURN(const kv::RawChange change, kv::DecodeRawChange(*record));
  RUTILE_ASSIGN_OR_RETURN(Row row, RawRow(parts.key, change, are_raw_keys_encoded_));
  row.start_ts = parts.timestamp;
  row.commit_ts = parts.timestamp;
  return std::optional(std::move(row));
}

Result<std::optional<Row>> RowReader::ReadTransactional(std::string_view engine_key,
                                                        bool wants_old_value) {
  RUTILE_ASSIGN_OR_RETURN(const mvcc::VersionKeyParts parts, SplitWriteKey(engine_key));
  // A point lookup finds a recent commit in the memtable, whereas a seek visits every level.
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> record,
                          wants_old_value
                              ? SeekVersion(engine_key)
                              : snapshot_.Get(engine::ColumnFamily::kWrite, engine_key));
  if (!record) return std::optional<Row>();
  RUTILE_ASSIGN_OR_RETURN(mvcc::Write write, mvcc::DecodeWrite(*record));
  if (!write.is_version() || IsImported(write, parts.timestamp)) return std::optional<Row>();

  Row row{.start_ts = write.start_ts, .commit_ts = parts.timestamp, .source = write.source};
  RUTILE_ASSIGN_OR_RETURN(row.key, mvcc::UserKeyOf(parts.lock_key));
  RUTILE_ASSIGN_OR_RETURN(row.value, ValueOf(parts.lock_key, std::move(write)));
  if (wants_old_value) {
    RUTILE_ASSIGN_OR_RETURN(row.old_value, ReadPredecessor(parts.lock_key));
  }
  return std::optional(std::move(row));
}

Result<std::optional<std::string>> RowReader::SeekVersion(std::string_view engine_key) {
  if (versions_ == nullptr) versions_ = snapshot_.NewVersionCursor();
  versions_->Seek(engine_key);
  if (!versions_->Valid()) RUTILE_RETURN_IF_ERROR(versions_->status());
  if (!versions_->Valid() || versions_->key() != engine_key) return std::optional<std::string>();
  return std::optional<std::string>(versions_->value());
}

Result<std::optional<std::string>> RowReader::ReadPredecessor(std::string_view lock_key) {
  mvcc::HintEpoch epoch;
  for (versions_->Next(); versions_->Valid();) {
    RUTILE_ASSIGN_OR_RETURN(mvcc::Write write, mvcc::DecodeWrite(versions_->value()));
    if (write.is_version()) return ValueOf(lock_key, std::move(write));
    if (write.last_change && epoch.IsZero()) {
      RUTILE_ASSIGN_OR_RETURN(const kv::RegionMetadata metadata, ReadMetadata(snapshot_, region_));
      epoch = metadata.hint_epoch;
    }
    if (!mvcc::SeekLastChange(*versions_, write, epoch)) versions_->Next();
  }
  RUTILE_RETURN_IF_ERROR(versions_->status());
  return std::optional<std::string>();
}

Result<std::optional<std::string>> RowReader::ValueOf(std::string_view lock_key,
                                                      mvcc::Write write) const {
  if (write.kind == mvcc::Write::Kind::kDelete) return std::optional<std::string>();
  if (write.short_value) return std::move(write.short_value);
  RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> value,
                          snapshot_.Get(engine::ColumnFamily::kDefault,
                                        mvcc::VersionOfLockKey(lock_key, write.start_ts)));
  if (!value) return Status(Code::kCorruption, "the value of a committed put is missing");
  return value;
}

}  // namespace rutile::feed
