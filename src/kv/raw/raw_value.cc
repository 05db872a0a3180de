#include "kv/raw/raw_value.h"

#include "codec/integers.h"

namespace rutile::kv {
namespace {

constexpr std::uint8_t kHasExpiry = 1;

}  // namespace

std::uint64_t ExpiryAfter(std::uint64_t now_seconds, std::uint64_t ttl_seconds) {
  if (ttl_seconds == 0) return 0;
  return ttl_seconds > UINT64_MAX - now_seconds ? UINT64_MAX : now_seconds + ttl_seconds;
}

void AppendRawValueSuffix(std::string* out, std::uint64_t expires_at) {
  if (expires_at != 0) codec::PutFixed64(out, expires_at);
  codec::PutFixed8(out, expires_at != 0 ? kHasExpiry : 0);
}

std::string EncodeRawValue(std::string_view value, std::uint64_t expires_at) {
  std::string out;
  out.reserve(value.size() + 9);
  out.append(value);
  AppendRawValueSuffix(&out, expires_at);
  return out;
}

Result<RawValue> DecodeExpiringRawValue(std::string_view bytes) {
  if (bytes.empty()) return Status(Code::kCorruption, "raw value: empty");
  const auto flags = static_cast<std::uint8_t>(bytes.back());
  bytes.remove_suffix(1);
  if (flags != kHasExpiry) return Status(Code::kCorruption, "raw value: unknown flags");
  if (bytes.size() < 8) return Status(Code::kCorruption, "raw value: too short for its expiry");
  const std::uint64_t expires_at = codec::DecodeFixed64(bytes.data() + bytes.size() - 8);
  bytes.remove_suffix(8);
  return RawValue{bytes, expires_at};
}

}  // namespace rutile::kv
