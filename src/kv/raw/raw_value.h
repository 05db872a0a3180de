#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::kv {

// A raw value as the engine stores it: the user's value and its expiry.
//
//   value bytes | expiry, u64 little-endian seconds since 1970 (only if flag 1) | flags, u8
//
// See docs/internals/formats/raw-value.md.
struct RawValue {
  std::string_view value = {};
  std::uint64_t expires_at = 0;  // Unix seconds. Zero means that it never expires.

  bool IsLive(std::uint64_t now_seconds) const {
    return expires_at == 0 || now_seconds < expires_at;
  }
};

// Returns the expiry of a value that is written now. A TTL of zero means that it never expires, and
// a very long one saturates.
std::uint64_t ExpiryAfter(std::uint64_t now_seconds, std::uint64_t ttl_seconds);

// Appends what follows the user's value.
void AppendRawValueSuffix(std::string* out, std::uint64_t expires_at);
std::string EncodeRawValue(std::string_view value, std::uint64_t expires_at);
// The slow path of DecodeRawValue(). It fails unless the value has an expiry.
Result<RawValue> DecodeExpiringRawValue(std::string_view bytes);
// The returned value points into `bytes`.
inline Result<RawValue> DecodeRawValue(std::string_view bytes) {
  if (!bytes.ends_with('\0')) return DecodeExpiringRawValue(bytes);
  bytes.remove_suffix(1);
  return RawValue{.value = bytes};
}
// Returns zero if the value never expires, or is not a raw value.
inline std::uint64_t ExpiryOfStoredValue(std::string_view bytes) {
  if (!bytes.ends_with('\1')) return 0;
  const Result<RawValue> raw = DecodeExpiringRawValue(bytes);
  return raw.ok() ? raw.value().expires_at : 0;
}

}  // namespace rutile::kv
