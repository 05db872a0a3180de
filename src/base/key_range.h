#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace rutile {

// The half-open range of keys [lower, upper).
struct KeyRange {
  std::string lower = {};
  std::string upper = {};  // An empty string means that there is no upper bound.

  // Returns the range of all keys that start with `prefix`.
  static KeyRange WithPrefix(std::string_view prefix) {
    KeyRange range{.lower = std::string(prefix), .upper = std::string(prefix)};
    while (range.upper.ends_with('\xff')) range.upper.pop_back();
    if (!range.upper.empty()) {
      range.upper.back() = static_cast<char>(static_cast<unsigned char>(range.upper.back()) + 1);
    }
    return range;
  }

  bool empty() const { return !upper.empty() && lower >= upper; }
  bool Contains(std::string_view key) const {
    return key >= lower && (upper.empty() || key < upper);
  }
  bool Contains(const KeyRange& other) const {
    return other.lower >= lower &&
           (upper.empty() || (!other.upper.empty() && other.upper <= upper));
  }
  // Returns the intersection of the two ranges, which is empty() if they do not overlap.
  KeyRange Intersect(const KeyRange& other) const {
    const bool ends_first = other.upper.empty() || (!upper.empty() && upper < other.upper);
    return {.lower = std::max(lower, other.lower), .upper = ends_first ? upper : other.upper};
  }

  friend bool operator==(const KeyRange&, const KeyRange&) = default;
};

}  // namespace rutile
