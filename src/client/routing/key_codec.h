#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "codec/api_version.h"

namespace rutile::client {

// Converts between the three forms of a key. A user key is what the application passes. An encoded
// key is what requests carry: with API V2, it has the mode and keyspace prefix. A region key is
// what region boundaries are compared with: with API V2, it is the memcomparable form of the
// encoded key. With API V1, all three are the same. The region key methods apply only to raw keys;
// TxnCore converts transactional ones.
//
// Immutable, and so thread-safe.
class KeyCodec {
 public:
  KeyCodec(codec::ApiVersion api, codec::KeyMode mode, std::uint32_t keyspace);

  // Returns whether encoded keys equal user keys.
  bool is_identity() const { return prefix_.empty(); }

  // Converts a user key to an encoded key.
  std::string EncodeKey(std::string_view key) const { return prefix_ + std::string(key); }
  // Encodes the exclusive upper bound of a range. An empty bound means the end of the keyspace.
  std::string EncodeEndKey(const std::string& end) const {
    return end.empty() ? keyspace_end_ : EncodeKey(end);
  }
  // Encodes the upper bound from which a reverse scan starts. Servers treat an empty start key as
  // the lowest key, so an unbounded scan starts from a key that is greater than any valid one.
  std::string EncodeReverseStartKey(const std::string& end) const;
  // Converts an encoded key to a user key. Requires IsInKeyspace(encoded).
  std::string DecodeKey(std::string_view encoded) const {
    return std::string(encoded.substr(prefix_.size()));
  }
  // Returns whether a key from a response belongs to this client's mode and keyspace.
  bool IsInKeyspace(std::string_view encoded) const { return encoded.starts_with(prefix_); }

  // Converts an encoded key to a region key.
  std::string EncodeRegionKey(std::string_view encoded) const;

 private:
  const bool is_api_v2_;            // True with API V2.
  const std::string prefix_;        // The mode and keyspace prefix. It is empty with API V1.
  const std::string keyspace_end_;  // The exclusive end of the keyspace. It is empty with API V1.
};

// Quotes a user key for a message. It escapes bytes that are not printable ASCII, and shortens a
// long key.
std::string DisplayKey(std::string_view key);

}  // namespace rutile::client
