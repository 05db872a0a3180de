#include "client/routing/key_codec.h"

#include <cstddef>
#include <optional>

#include "base/hex.h"
#include "codec/memcomparable.h"

namespace rutile::client {
namespace {

constexpr std::size_t kMaxKeyBytes = std::size_t{8} << 10;  // The limit of both Rutile and TiKV.

}  // namespace

KeyCodec::KeyCodec(codec::ApiVersion api, codec::KeyMode mode, std::uint32_t keyspace)
    : is_api_v2_(api == codec::ApiVersion::kV2),
      prefix_(is_api_v2_ ? codec::KeyspacePrefix(mode, keyspace) : ""),
      keyspace_end_(is_api_v2_ ? codec::KeyspaceEnd(mode, keyspace) : "") {}

std::string KeyCodec::EncodeReverseStartKey(const std::string& end) const {
  std::string top = EncodeEndKey(end);
  return top.empty() ? std::string(kMaxKeyBytes + 1, '\xff') : top;
}

std::string KeyCodec::EncodeRegionKey(std::string_view encoded) const {
  return is_api_v2_ ? codec::EncodeMemcomparable(encoded) : std::string(encoded);
}

std::string DisplayKey(std::string_view key) {
  constexpr std::size_t kMaxDisplayBytes = 64;
  const std::string text = "'" + EscapeBytes(key.substr(0, kMaxDisplayBytes));
  return text + (key.size() > kMaxDisplayBytes ? "...'" : "'");
}

}  // namespace rutile::client
