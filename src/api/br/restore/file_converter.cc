#include "api/br/restore/file_converter.h"

#include <fmt/core.h>

#include <utility>

#include "api/br/format/raw_record.h"
#include "api/br/format/write_record.h"
#include "codec/integers.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/ingest/import_records.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::br {
namespace {

// Converts one pair after another, and reuses its buffers. Not thread-safe.
class PairConverter {
 public:
  explicit PairConverter(const Conversion& conversion) : conversion_(conversion) {}

  // `key` is already rewritten.
  Status Convert(std::string_view key, std::string_view value) {
    switch (conversion_.content) {
      case FileContent::kRawV1: return ConvertRaw(RawFormat::kV1, key, key, value);
      case FileContent::kRawV1Ttl: return ConvertRaw(RawFormat::kV1Ttl, key, key, value);
      case FileContent::kRawV2:
      case FileContent::kWrites:
      case FileContent::kValues:
      case FileContent::kLoneValues: break;
    }
    return ConvertVersion(key, value);
  }

  std::optional<KeptRange> TakeRange() {
    if (records_ == 0) return std::nullopt;
    return std::move(range_);
  }

 private:
  Status ConvertVersion(std::string_view key, std::string_view value) {
    const std::optional<mvcc::VersionKeyParts> parts = mvcc::SplitVersionKey(key);
    if (!parts || !decoder_.Decode(codec::UserKey(parts->lock_key))) {
      return Status(Code::kCorruption, "a key is not an encoded key with a timestamp");
    }
    const bool is_raw = conversion_.content == FileContent::kRawV2;
    if (conversion_.api == codec::ApiVersion::kV2) {
      const codec::KeyMode mode = is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
      RUTILE_RETURN_IF_ERROR(codec::CheckKeyMode(mode, decoder_.decoded()));
    }
    const import_sstpb::RewriteRule& rule = conversion_.rule;
    const std::uint64_t timestamp = parts->timestamp.value();
    if (timestamp < rule.ignore_before_timestamp() ||
        (rule.ignore_after_timestamp() != 0 && timestamp > rule.ignore_after_timestamp())) {
      return {};
    }
    // The newest version comes first. It is the only one that fits if all get the same engine key.
    if ((is_raw || rule.new_timestamp() != 0) && IsLastKept(parts->lock_key)) return {};
    if (is_raw) return ConvertRaw(RawFormat::kV2, key, parts->lock_key, value);
    if (rule.new_timestamp() != 0) {
      key_.assign(parts->lock_key);
      codec::PutBigEndian64(&key_, ~rule.new_timestamp());
      key = key_;
    }
    if (conversion_.content == FileContent::kWrites) return ConvertWrite(key, value);
    if (conversion_.content == FileContent::kLoneValues) {
      RUTILE_RETURN_IF_ERROR(MarkAsTransactional(parts->lock_key, value));
    }
    return Keep(engine::ColumnFamily::kDefault, key, key, value);
  }

  bool IsLastKept(std::string_view lock_key) const {
    return range_.last.size() + 1 == lock_key.size() + engine::kVersionBytes &&
           range_.last.starts_with(codec::UserKey(lock_key));
  }

  Status ConvertWrite(std::string_view key, std::string_view value) {
    RUTILE_ASSIGN_OR_RETURN(WriteView write, ParseTikvWrite(value));
    const bool is_version =
        write.kind == mvcc::Write::Kind::kPut || write.kind == mvcc::Write::Kind::kDelete;
    // Change feeds skip restored versions. The mark does not depend on this node's view of the
    // cluster version, so all replicas get the same bytes: a download needs that version anyway.
    if (is_version) write.source |= mvcc::kSourceImport;
    if (const std::uint64_t timestamp = conversion_.rule.new_timestamp(); timestamp != 0) {
      // A lock or a rollback is no version, and must not take the place of one.
      if (!is_version) return {};
      write.start_ts = mvcc::Timestamp(timestamp);
    }
    value_.clear();
    AppendRutileWrite(&value_, write);
    return Keep(engine::ColumnFamily::kWrite, key, key, value_);
  }

  // A raw backup skips a value whose key has a write record, or that is no valid raw value. And
  // split keys are encoded for transactional clients as soon as there is any write record.
  Status MarkAsTransactional(std::string_view lock_key, std::string_view value) {
    if (records_ > 0 && (lock_key == marked_ || !kv::DecodeRawValue(value).ok())) return {};
    marked_ = lock_key;
    const mvcc::Timestamp timestamp(kMarkerTimestamp);
    return conversion_.sink(
        engine::ColumnFamily::kWrite, mvcc::VersionOfLockKey(lock_key, timestamp),
        mvcc::EncodeWrite({.kind = mvcc::Write::Kind::kRollback, .start_ts = timestamp}));
  }

  Status ConvertRaw(RawFormat format, std::string_view tikv_key, std::string_view key,
                    std::string_view value) {
    RUTILE_ASSIGN_OR_RETURN(const RawRecord record, ParseTikvRawValue(format, value));
    value_.assign(record.is_deleted ? std::string_view() : record.value);
    kv::AppendRawValueSuffix(&value_,
                             record.is_deleted ? kv::kExpiryOfDeletedKey : record.expires_at);
    return Keep(engine::ColumnFamily::kDefault, tikv_key, key, value_);
  }

  Status Keep(engine::ColumnFamily family, std::string_view tikv_key, std::string_view key,
              std::string_view value) {
    bytes_ += key.size() + value.size();
    if (++records_ > kMaxDownloadRecords || bytes_ > kMaxDownloadBytes) {
      return Status(Code::kInvalidArgument,
                    fmt::format("it has more than {} pairs or {} GiB for one region; split the "
                                "region and restore again",
                                kMaxDownloadRecords, kMaxDownloadBytes >> 30));
    }
    range_.last = codec::UserKey(tikv_key);
    if (records_ == 1) range_.first = range_.last;
    return conversion_.sink(family, key, value);
  }

  const Conversion& conversion_;
  codec::MemcomparableDecoder decoder_;
  std::string key_;
  std::string value_;
  std::string marked_;  // The lock key of the last marker.
  KeptRange range_;
  std::uint64_t records_ = 0;
  std::uint64_t bytes_ = 0;
};

}  // namespace

Result<std::optional<KeptRange>> ConvertFile(SstReader& file, const Conversion& conversion) {
  PairConverter converter(conversion);
  KeyRewriter& keys = conversion.keys;
  for (file.Seek(keys.begin()); file.Valid() && !keys.IsPastEnd(file.key()); file.Next()) {
    if (!conversion.is_serving.load(std::memory_order_relaxed)) {
      return Status(Code::kUnavailable, "the node is stopping");
    }
    RUTILE_ASSIGN_OR_RETURN(const std::string_view key, keys.Rewrite(file.key()));
    RUTILE_RETURN_IF_ERROR(converter.Convert(key, file.value()));
  }
  RUTILE_RETURN_IF_ERROR(file.status());
  return converter.TakeRange();
}

}  // namespace rutile::br
