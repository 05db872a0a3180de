#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::codec {

// The key format of a cluster. It is fixed when the cluster is created, so that a key is never
// interpreted in the wrong format. See docs/internals/decisions/0006-one-api-version-a-cluster.md.
enum class ApiVersion : std::uint8_t {
  // Keys are arbitrary bytes. The engine stores raw keys unchanged and transactional keys in
  // memcomparable encoding.
  kV1 = 1,
  // Keys consist of a mode byte, a three-byte keyspace id and arbitrary bytes. All keys are stored
  // in memcomparable encoding.
  kV2 = 2,
};

// The first byte of a V2 key. It determines which API, raw or transactional, may access the key.
enum class KeyMode : char { kRaw = 'r', kTransactional = 'x' };

// The length of the mode and keyspace id that start every V2 key, and the largest keyspace id.
inline constexpr std::size_t kKeyspacePrefixBytes = 4;
inline constexpr std::uint32_t kMaxKeyspaceId = 0xFF'FFFF;

std::string_view ToString(ApiVersion version);  // Returns "v1" or "v2".
// Parses "v1" or "v2". Otherwise returns kInvalidArgument with a list of the supported versions.
Result<ApiVersion> ParseApiVersion(std::string_view text);

// Return the prefix of all keys in a keyspace, and the exclusive upper bound of those keys. Both
// require keyspace <= kMaxKeyspaceId.
std::string KeyspacePrefix(KeyMode mode, std::uint32_t keyspace);
std::string KeyspaceEnd(KeyMode mode, std::uint32_t keyspace);
// Return the bounds [begin, end) of all keys of a mode.
std::string ModeBegin(KeyMode mode);
std::string ModeEnd(KeyMode mode);

// Check that a request in `mode` may access `key` or the range [lower, upper). They return
// kInvalidArgument with a readable reason if not. A range must have both bounds, because an
// unbounded range would reach into the other mode. The order of the bounds is not checked.
Status CheckKeyMode(KeyMode mode, std::string_view key);
Status CheckRangeMode(KeyMode mode, std::string_view lower, std::string_view upper);

}  // namespace rutile::codec
