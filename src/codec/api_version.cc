#include "codec/api_version.h"

#include "base/check.h"
#include "base/hex.h"

namespace rutile::codec {
namespace {

char ByteOf(KeyMode mode) { return static_cast<char>(mode); }

bool HasMode(KeyMode mode, std::string_view key) {
  return !key.empty() && key.front() == ByteOf(mode);
}

// Formats the start of a key in hexadecimal, which is enough to show its mode and keyspace. Keys
// may be long and contain any bytes.
std::string FormatKey(std::string_view key) {
  constexpr std::size_t kMaxPrintedBytes = 16;
  if (key.empty()) return "(empty)";
  return "0x" + ToHex(key.substr(0, kMaxPrintedBytes)) +
         (key.size() > kMaxPrintedBytes ? "..." : "");
}

std::string DescribeKeyFormat(KeyMode mode) {
  const bool is_raw = mode == KeyMode::kRaw;
  return std::string(is_raw ? "raw" : "transactional") + " keys of API version V2 begin with '" +
         ByteOf(mode) + "' and a three-byte keyspace id";
}

std::string EncodePrefix(std::uint32_t mode_and_keyspace) {
  std::string prefix;
  for (int shift = 24; shift >= 0; shift -= 8) {
    prefix.push_back(static_cast<char>(mode_and_keyspace >> shift));
  }
  return prefix;
}

// Returns the four prefix bytes as a big-endian integer.
std::uint32_t PackPrefix(KeyMode mode, std::uint32_t keyspace) {
  RUTILE_CHECK(keyspace <= kMaxKeyspaceId);
  return static_cast<std::uint32_t>(static_cast<unsigned char>(ByteOf(mode))) << 24 | keyspace;
}

}  // namespace

std::string_view ToString(ApiVersion version) { return version == ApiVersion::kV2 ? "v2" : "v1"; }

Result<ApiVersion> ParseApiVersion(std::string_view text) {
  for (const ApiVersion version : {ApiVersion::kV1, ApiVersion::kV2}) {
    if (text == ToString(version)) return version;
  }
  return Status(Code::kInvalidArgument, "unknown API version '" + std::string(text) +
                                            "'; the supported versions are v1 and v2");
}

std::string KeyspacePrefix(KeyMode mode, std::uint32_t keyspace) {
  return EncodePrefix(PackPrefix(mode, keyspace));
}

// For the last keyspace, the increment carries into the mode byte and gives 's' or 'y'. No valid
// key begins with those.
std::string KeyspaceEnd(KeyMode mode, std::uint32_t keyspace) {
  return EncodePrefix(PackPrefix(mode, keyspace) + 1);
}

std::string ModeBegin(KeyMode mode) { return std::string(1, ByteOf(mode)); }
std::string ModeEnd(KeyMode mode) { return std::string(1, static_cast<char>(ByteOf(mode) + 1)); }

Status CheckKeyMode(KeyMode mode, std::string_view key) {
  if (HasMode(mode, key) && key.size() >= kKeyspacePrefixBytes) return {};
  return Status(Code::kInvalidArgument,
                "InvalidKeyMode: key " + FormatKey(key) + ": " + DescribeKeyFormat(mode) +
                    "; configure the client for API version V2 and the matching key mode");
}

Status CheckRangeMode(KeyMode mode, std::string_view lower, std::string_view upper) {
  const bool ends_within =
      HasMode(mode, upper) || upper == ModeEnd(mode) || upper == KeyspaceEnd(mode, kMaxKeyspaceId);
  if (HasMode(mode, lower) && ends_within) return {};
  return Status(Code::kInvalidArgument, "InvalidKeyRangeMode: keys from " + FormatKey(lower) +
                                            " up to " + FormatKey(upper) + ": " +
                                            DescribeKeyFormat(mode) +
                                            ", and both bounds of a range must have this prefix");
}

}  // namespace rutile::codec
