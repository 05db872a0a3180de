#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "client/routing/batch_size.h"

namespace rutile::client {

// Chooses how many pairs to request per page. Stores accept a limit in pairs but not in bytes, and
// value sizes are unknown in advance. So it starts small, adapts to the average size in the
// previous page, and shrinks when a response exceeds a message size limit.
//
// Internal to this module. Not thread-safe.
class PageSize {
 public:
  // `bytes` is the target size of a page. With `keys_only`, it starts at the maximum number of
  // pairs.
  PageSize(std::size_t bytes, bool keys_only)
      : bytes_(bytes), pairs_(keys_only ? kMaxPairs : kInitialPairs) {}

  std::uint32_t pairs() const { return pairs_; }
  // Adapts the size to a page that has been received, and to the speed of the link.
  void OnPage(std::size_t pairs, std::size_t bytes, const BatchSize& link) {
    if (pairs == 0) return;
    const std::size_t fitting =
        std::min(bytes_, link.read_bytes()) / std::max<std::size_t>(bytes / pairs, 1);
    pairs_ = static_cast<std::uint32_t>(
        std::clamp<std::size_t>(fitting, 1, std::min(max_pairs_, pairs_ * kGrowthFactor)));
  }
  // Reduces the size to a quarter after a response was too large. Returns false if it was already
  // one pair.
  bool Shrink() {
    if (pairs_ == 1) return false;
    pairs_ = std::max(pairs_ / 4, 1u);
    return true;
  }
  // Like Shrink(), but the new size also becomes the maximum. Call it when a store rejects a
  // request, which may be because the store's scan limit is lower.
  bool Limit() {
    if (!Shrink()) return false;
    max_pairs_ = pairs_;
    return true;
  }

 private:
  static constexpr std::uint32_t kInitialPairs = 16;
  static constexpr std::uint32_t kGrowthFactor = 8;
  static constexpr std::uint32_t kMaxPairs = 1024;

  const std::size_t bytes_;
  std::uint32_t max_pairs_ = kMaxPairs;
  std::uint32_t pairs_;
};

}  // namespace rutile::client
