#include "kv/consistency/listed_record.h"

#include <utility>

#include "codec/crc64.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/changes/raw_history.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

enum class ListedKind : std::uint8_t { kRaw, kLongValue, kLock, kWrite, kRawHistory, kMetadata };

ListedKind KindOfListed(engine::ColumnFamily family, std::string_view key) {
  if (family == engine::ColumnFamily::kMeta) return ListedKind::kMetadata;
  if (family == engine::ColumnFamily::kLock) return ListedKind::kLock;
  if (family == engine::ColumnFamily::kWrite) {
    return key.starts_with(codec::kRawHistoryPrefix) ? ListedKind::kRawHistory : ListedKind::kWrite;
  }
  // Only the shape of the key tells a transaction's long value from a raw pair.
  const auto version = mvcc::SplitVersionKey(key);
  return version && mvcc::UserKeyOf(version->lock_key).ok() ? ListedKind::kLongValue
                                                            : ListedKind::kRaw;
}

std::string DescribeListedWrite(const mvcc::Write& write) {
  const std::string by = " of transaction " + ToString(write.start_ts);
  switch (write.kind) {
    case mvcc::Write::Kind::kPut: return (write.short_value ? "put" : "long put") + by;
    case mvcc::Write::Kind::kDelete: return "deletion" + by;
    case mvcc::Write::Kind::kLock: return "lock" + by;
    case mvcc::Write::Kind::kRollback: return "rollback" + by;
  }
  return {};
}

// Returns the user's value and sets `*detail`, or returns nullopt if `stored` is malformed.
std::optional<std::string> DecodeListedValue(ListedKind kind, std::string_view stored,
                                             std::string* detail) {
  if (kind == ListedKind::kRaw) {
    const Result<RawValue> raw = DecodeRawValue(stored);
    if (!raw.ok()) return std::nullopt;
    if (raw.value().expires_at != 0) *detail = "expiry " + std::to_string(raw.value().expires_at);
    return std::string(raw.value().value);
  }
  if (kind == ListedKind::kWrite) {
    const Result<mvcc::Write> write = mvcc::DecodeWrite(stored);
    if (!write.ok()) return std::nullopt;
    *detail = DescribeListedWrite(write.value());
    return write.value().short_value.value_or("");
  }
  if (kind == ListedKind::kLock) {
    const Result<mvcc::Lock> lock = mvcc::DecodeLock(stored);
    if (!lock.ok()) return std::nullopt;
    *detail = "lock of transaction " + ToString(lock.value().start_ts);
    return lock.value().short_value.value_or("");
  }
  return std::string(kind == ListedKind::kLongValue ? stored : std::string_view());
}

// `stored` has the form of a region boundary.
RecordName NameRawKey(std::string_view kind, std::string_view stored, codec::ApiVersion api) {
  RecordName name{.kind = kind, .key = std::string(stored)};
  if (api == codec::ApiVersion::kV2)
    name.key = codec::DecodeMemcomparable(&stored).value_or(name.key);
  return name;
}

// Returns the name with the key as a request carries it, or nullopt if the key is malformed.
std::optional<RecordName> NameWithKeyspace(ListedKind kind, std::string_view key,
                                           codec::ApiVersion api) {
  if (kind == ListedKind::kRaw) {
    const auto cf = static_cast<codec::RawCf>(key.front());
    return NameRawKey(cf == codec::RawCf::kLock    ? "raw_lock"
                      : cf == codec::RawCf::kWrite ? "raw_write"
                                                   : "raw",
                      key.substr(1), api);
  }
  if (kind == ListedKind::kRawHistory) {
    const Result<RawHistoryKeyParts> parts = SplitRawHistoryKey(key);
    if (!parts.ok()) return std::nullopt;
    RecordName name = NameRawKey("raw_history", parts.value().key, api);
    name.timestamp = parts.value().timestamp;
    return name;
  }
  const auto version = kind == ListedKind::kLock
                           ? std::optional(mvcc::VersionKeyParts{.lock_key = key})
                           : mvcc::SplitVersionKey(key);
  if (!version) return std::nullopt;
  Result<std::string> user_key = mvcc::UserKeyOf(version->lock_key);
  if (!user_key.ok()) return std::nullopt;
  return RecordName{.kind = kind == ListedKind::kLock    ? "lock"
                            : kind == ListedKind::kWrite ? "write"
                                                         : "value",
                    .key = std::move(user_key).value(),
                    .timestamp = version->timestamp};
}

}  // namespace

ListedRecord ListRecord(std::size_t range, engine::ColumnFamily family, std::string_view key,
                        std::string_view value) {
  ListedRecord record{
      .range = range, .family = family, .key = std::string(key), .digest = codec::Crc64(value)};
  const auto decoded = DecodeListedValue(KindOfListed(family, key), value, &record.detail);
  if (!decoded) record.detail = "malformed";
  const std::string_view shown = decoded ? std::string_view(*decoded) : value;
  record.prefix = shown.substr(0, ListedRecord::kMaxPrefixBytes);
  record.bytes = shown.size();
  return record;
}

RecordName NameRecord(const ListedRecord& record, codec::ApiVersion api) {
  const ListedKind kind = KindOfListed(record.family, record.key);
  if (kind == ListedKind::kMetadata) return {.kind = "metadata", .key = record.key};
  std::optional<RecordName> name;
  if (!record.key.empty()) name = NameWithKeyspace(kind, record.key, api);
  if (!name) return {.kind = "malformed", .key = record.key};
  if (api == codec::ApiVersion::kV2 && name->key.size() >= codec::kKeyspacePrefixBytes) {
    std::uint32_t keyspace = 0;
    for (std::size_t i = 1; i < codec::kKeyspacePrefixBytes; ++i) {
      keyspace = keyspace << 8 | static_cast<std::uint8_t>(name->key[i]);
    }
    name->keyspace = keyspace;
    name->key.erase(0, codec::kKeyspacePrefixBytes);
  }
  return *std::move(name);
}

}  // namespace rutile::kv
