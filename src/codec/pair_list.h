#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

// The format of key-value pairs in a node's export and in backups. See
// docs/internals/formats/backup.md.
namespace rutile::pairs {

// One record of a list: a key and its value, or a committed change in a log backup.
struct Pair {
  std::string_view key = {};
  std::string_view value = {};
  // For a raw key, its expiry in seconds since 1970, or 0 if it never expires. For a change, its
  // commit_ts.
  std::uint64_t time = 0;
  bool is_deleted = false;  // The change is a delete.
  // The encoded record, as it appears in its list. Set by DecodeList().
  std::string_view record = {};
};

// Appends the encoded pair to `list`. The concatenation of two lists is a valid list.
void Append(const Pair& pair, std::string* list);
// Returns views that point into `list`, or kCorruption if it is malformed.
Result<std::vector<Pair>> DecodeList(std::string_view list);

// A 128-bit hash of an encoded record. Records with equal fingerprints are treated as equal.
struct Fingerprint {
  static constexpr std::size_t kBytes = 16;

  std::uint64_t high = 0;
  std::uint64_t low = 0;

  // Clients that write keys do not know `seed`, so they cannot construct a collision.
  static Fingerprint Of(std::string_view record, std::uint64_t seed);
  friend auto operator<=>(const Fingerprint&, const Fingerprint&) = default;
};
using Fingerprints = std::vector<Fingerprint>;

// These convert between fingerprints and their concatenation, 16 big-endian bytes each. Decoding
// returns kCorruption if the size is not a multiple of that.
std::string Encode(const Fingerprints& fingerprints);
Result<Fingerprints> DecodeFingerprints(std::string_view bytes);

}  // namespace rutile::pairs
