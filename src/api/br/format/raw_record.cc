#include "api/br/format/raw_record.h"

#include <algorithm>
#include <cstddef>

#include "codec/integers.h"
#include "codec/keys.h"

namespace rutile::br {
namespace {

// These are the flags in the last byte of a value in API V2.
constexpr std::uint8_t kTikvRawHasExpiry = 1;
constexpr std::uint8_t kTikvRawIsDeleted = 2;

// Moves a big-endian integer from the end of `bytes` to `number`. Returns false if there is none.
bool TakeTrailingNumber(std::string_view* bytes, std::uint64_t* number) {
  if (bytes->size() < sizeof *number) return false;
  *number = codec::DecodeBigEndian64(&(*bytes)[bytes->size() - sizeof *number]);
  bytes->remove_suffix(sizeof *number);
  return true;
}

Status MalformedTikvRaw(std::string_view part, RawFormat format) {
  const char* const name =
      format == RawFormat::kV1 ? "V1" : (format == RawFormat::kV2 ? "V2" : "V1TTL");
  return Status(Code::kCorruption, "a raw " + std::string(part) + " is not valid in API " + name +
                                       "; check the API version of the backup");
}

}  // namespace

Result<RawRecord> ParseTikvRawValue(RawFormat format, std::string_view value) {
  RawRecord record{.value = value};
  if (format == RawFormat::kV1) return record;
  if (format == RawFormat::kV1Ttl) {
    if (TakeTrailingNumber(&record.value, &record.expires_at)) return record;
    return MalformedTikvRaw("value", format);
  }
  if (value.empty()) return MalformedTikvRaw("value", format);
  const auto flags = static_cast<std::uint8_t>(value.back());
  if (flags > (kTikvRawHasExpiry | kTikvRawIsDeleted)) return MalformedTikvRaw("value", format);
  record.value.remove_suffix(1);
  record.is_deleted = (flags & kTikvRawIsDeleted) != 0;
  if ((flags & kTikvRawHasExpiry) != 0) {
    if (!TakeTrailingNumber(&record.value, &record.expires_at)) {
      return MalformedTikvRaw("value", format);
    }
    // With the flag set, zero is a time in the past, and must not turn into "never".
    record.expires_at = std::max<std::uint64_t>(record.expires_at, 1);
  }
  return record;
}

Result<RawRecord> RawRecordParser::Parse(std::string_view key, std::string_view value) {
  if (!key.starts_with(codec::kDataPrefix)) return MalformedTikvRaw("key", format_);
  RUTILE_ASSIGN_OR_RETURN(RawRecord record, ParseTikvRawValue(format_, value));
  record.key = key.substr(1);
  if (format_ != RawFormat::kV2) return record;
  if (!TakeTrailingNumber(&record.key, &record.timestamp) || !decoder_.Decode(record.key)) {
    return MalformedTikvRaw("key", format_);
  }
  record.key = decoder_.decoded();
  record.timestamp = ~record.timestamp;
  return record;
}

void AppendTikvRawKey(std::string* out, RawFormat format, const RawRecord& record) {
  out->push_back(codec::kDataPrefix);
  if (format != RawFormat::kV2) {
    out->append(record.key);
    return;
  }
  out->append(codec::EncodeMemcomparable(record.key));
  codec::PutBigEndian64(out, ~record.timestamp);
}

Status AppendTikvRawValue(std::string* out, RawFormat format, const RawRecord& record) {
  const bool expires = record.expires_at != 0;
  if (expires && format == RawFormat::kV1) {
    return Status(Code::kInvalidArgument,
                  "a raw pair has a TTL, which API V1 cannot store; use API V1TTL or V2");
  }
  if (record.is_deleted && format != RawFormat::kV2) {
    return Status(Code::kInvalidArgument, "only API V2 can store the deletion of a raw pair");
  }
  out->append(record.value);
  if (expires || format == RawFormat::kV1Ttl) codec::PutBigEndian64(out, record.expires_at);
  if (format == RawFormat::kV2) {
    codec::PutFixed8(out, static_cast<std::uint8_t>((expires ? kTikvRawHasExpiry : 0) |
                                                    (record.is_deleted ? kTikvRawIsDeleted : 0)));
  }
  return {};
}

}  // namespace rutile::br
