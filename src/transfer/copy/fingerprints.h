#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "transfer/copy/side.h"

namespace rutile::copy {

// Hashes of the raw pairs that a copy has left in its destination. With them, the next run tells
// these pairs from those of another writer, which a checksum cannot do once keys expire.
//
// Beyond its capacity it keeps the lowest hashes, which are a uniform sample, and reports nothing
// about other pairs. The format is in docs/internals/formats/copy-state.md. Thread-compatible.
class Fingerprints {
 public:
  explicit Fingerprints(std::size_t capacity = std::size_t{1} << 21) : capacity_(capacity) {}
  static std::uint64_t Of(const Pair& pair);

  void Add(std::span<const std::uint64_t> fingerprints);
  void Add(const Fingerprints& other);
  // Allows each pair that was added to be absent, even if it has no TTL.
  void AllowAbsence();

  bool is_sample() const { return max_hash_ != UINT64_MAX; }

  std::string Encode();
  static std::optional<Fingerprints> Decode(std::string_view bytes);
  // Encodes those of `added` that are in the sample. Replay() adds a series of such records, whose
  // pairs may be absent. It tolerates holes and a torn end.
  std::string EncodeForLog(std::span<const std::uint64_t> added) const;
  void Replay(std::string_view log);

  // These return whether the destination must not have the pair, and whether it must.
  // REQUIRES: nothing was added since the construction, Decode() or Replay().
  bool Excludes(const Pair& pair) const;
  bool Requires(const Pair& pair) const;

 private:
  void Compact();

  std::size_t capacity_;
  std::uint64_t max_hash_ = UINT64_MAX;  // The sample has all pairs up to this hash.
  std::vector<std::uint64_t> hashes_;
};

}  // namespace rutile::copy
