#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/key_range.h"

namespace rutile {

// Finds the parts of a key range that a sequence of ranges does not cover. A scan of the routing
// table needs this, because the table has gaps until the leaders of all regions have reported.
//
// Not thread-safe.
class GapFinder {
 public:
  explicit GapFinder(KeyRange whole) : rest_(std::move(whole)), is_covered_(rest_.empty()) {}

  // Marks [lower, upper) as covered. The ranges may overlap, but must be added in the order of
  // their upper bounds, of which the empty one is the last.
  void Add(std::string_view lower, std::string_view upper) {
    if (is_covered_) return;
    if (lower > rest_.lower) gaps_.push_back(rest_.Intersect({.upper = std::string(lower)}));
    if (upper > rest_.lower) rest_.lower = upper;
    is_covered_ = upper.empty() || rest_.empty();
  }

  // Returns the uncovered parts in key order.
  std::vector<KeyRange> Gaps() const {
    std::vector<KeyRange> gaps = gaps_;
    if (!is_covered_) gaps.push_back(rest_);
    return gaps;
  }

 private:
  KeyRange rest_;    // The part of the whole range that lies after all added ranges.
  bool is_covered_;  // Whether nothing is left of `rest_`.
  std::vector<KeyRange> gaps_;
};

// Returns the parts of `whole` that are in none of `routes`, which are in key order.
template <class Routes>
std::vector<KeyRange> FindRouteGaps(const Routes& routes, KeyRange whole) {
  GapFinder finder(std::move(whole));
  for (const auto& route : routes) finder.Add(route.region.start_key, route.region.end_key);
  return finder.Gaps();
}

}  // namespace rutile
