#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace rutile::client {

// How many pairs to ask for at a time. Stores take a number of pairs and not one of bytes, and
// nobody tells beforehand how large values are: it begins with few, goes by what has come, and
// asks for fewer when an answer is too large to be sent or taken.
//
// Internal to the room. Not thread-safe.
class PageSize {
 public:
  // `bytes`: about what a page is to have. `are_small`: no values come along.
  PageSize(std::size_t bytes, bool are_small) : bytes_(bytes), pairs_(are_small ? kMost : kFirst) {}

  std::uint32_t pairs() const { return pairs_; }
  // Some pairs have come.
  void OnPage(std::size_t pairs, std::size_t bytes) {
    if (pairs == 0) return;
    const std::size_t fitting = bytes_ / std::max<std::size_t>(bytes / pairs, 1);
    pairs_ = static_cast<std::uint32_t>(
        std::clamp<std::size_t>(fitting, 1, std::min(most_, pairs_ * kGrowth)));
  }
  // An answer was too large. False: of one pair.
  bool Shrink() {
    if (pairs_ == 1) return false;
    pairs_ = std::max(pairs_ / 4, 1u);
    return true;
  }
  // The store has refused the request, perhaps since it lists fewer pairs at a time: from now on it
  // is asked for no more than a quarter. False: that was one pair.
  bool Limit() {
    if (!Shrink()) return false;
    most_ = pairs_;
    return true;
  }

 private:
  static constexpr std::uint32_t kFirst = 16;
  static constexpr std::uint32_t kGrowth = 8;
  static constexpr std::uint32_t kMost = 1024;

  const std::size_t bytes_;
  std::uint32_t most_ = kMost;
  std::uint32_t pairs_;
};

}  // namespace rutile::client
