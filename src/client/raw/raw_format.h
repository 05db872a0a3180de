#pragma once

#include <optional>
#include <string>
#include <string_view>

// What a client must know about the way in which a cluster stores raw keys.
namespace rutile::client {

struct RawFormat {
  // TiKV without `storage.enable-ttl` panics on RawGetKeyTTL, so that call needs this to be true.
  bool has_ttls = false;
  // With API V1, raw scans also return the long values of transactional keys.
  bool may_have_transactions = false;

  friend bool operator==(const RawFormat&, const RawFormat&) = default;
};

// No call reports the format of an API V1 cluster, but the error with which it rejects an API V2
// request does. Returns nullopt if `error` is not such a rejection.
std::optional<RawFormat> RawFormatFromRejection(std::string_view error);

// If `raw_key` has the form of a version of a transactional key, returns that key.
std::optional<std::string> VersionedKeyOf(std::string_view raw_key);

}  // namespace rutile::client
