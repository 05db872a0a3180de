#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

// Keys and values as nodes hand them out and backups keep them; docs/formats/backup.md.
namespace rutile::pairs {

struct Pair {
  std::string_view key = {};
  std::string_view value = {};
  // Of a raw key: when it expires, in seconds since 1970; 0: never. Of a change: its commit.
  std::uint64_t time = 0;
  bool is_deleted = false;  // Of a change.
  // All of the above as its list has it. Set by DecodeList().
  std::string_view record = {};
};

// Lists can be joined by appending one to the other.
void Append(const Pair& pair, std::string* list);
// The views point into `list`.
Result<std::vector<Pair>> DecodeList(std::string_view list);

// Stands for a record: two that have the same one are taken for the same.
struct Fingerprint {
  static constexpr std::size_t kBytes = 16;

  std::uint64_t high = 0;
  std::uint64_t low = 0;

  // Whoever writes keys does not know the seed, and so cannot aim at a collision.
  static Fingerprint Of(std::string_view record, std::uint64_t seed);
  friend auto operator<=>(const Fingerprint&, const Fingerprint&) = default;
};
using Fingerprints = std::vector<Fingerprint>;

std::string Encode(const Fingerprints& fingerprints);
Result<Fingerprints> DecodeFingerprints(std::string_view bytes);

}  // namespace rutile::pairs
