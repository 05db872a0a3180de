#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "codec/memcomparable.h"

namespace rutile::br {

// Converts between TiKV's stored raw pairs and plain ones. See docs/internals/formats/br.md.

// TiKV's API versions, each of which stores raw pairs differently.
enum class RawFormat : std::uint8_t { kV1, kV1Ttl, kV2 };

struct RawRecord {
  // The user key. In kV2 it begins with the mode and the keyspace.
  std::string_view key = {};
  std::string_view value = {};
  // In seconds since the Unix epoch. Zero means that the pair never expires.
  std::uint64_t expires_at = 0;
  // Only kV2 has the remaining fields. It stores the versions of a key newest first.
  std::uint64_t timestamp = 0;
  bool is_deleted = false;

  friend bool operator==(const RawRecord&, const RawRecord&) = default;
};

// Parses a stored value, or returns kCorruption. The result points into `value`, and has no key and
// no timestamp.
Result<RawRecord> ParseTikvRawValue(RawFormat format, std::string_view value);

// Parses one pair after another, and reuses its buffer for their keys. Not thread-safe.
class RawRecordParser {
 public:
  explicit RawRecordParser(RawFormat format) : format_(format) {}

  // Parses a pair of an SST, whose key has the prefix 'z', or returns kCorruption. The result
  // points into the arguments and the parser, and is valid until the next call.
  Result<RawRecord> Parse(std::string_view key, std::string_view value);

 private:
  RawFormat format_;
  codec::MemcomparableDecoder decoder_;
};

// Appends the key for an SST, with the prefix 'z'. TiKV requires a nonzero timestamp in kV2.
void AppendTikvRawKey(std::string* out, RawFormat format, const RawRecord& record);
// Appends the value for an SST. Returns kInvalidArgument if the format cannot express the record:
// an expiry in kV1, or a deletion in any but kV2.
Status AppendTikvRawValue(std::string* out, RawFormat format, const RawRecord& record);

}  // namespace rutile::br
