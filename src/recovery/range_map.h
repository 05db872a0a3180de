#pragma once

#include <iterator>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "base/range_gaps.h"

namespace rutile::recovery {

// Maps disjoint key ranges to values. A key keeps the first value assigned to it. Not thread-safe.
template <class Value>
class RangeMap {
 public:
  using Piece = std::pair<KeyRange, Value>;

  // Assigns `value` to the keys of `range` that have none yet. Returns their ranges, in order.
  std::vector<KeyRange> Fill(const KeyRange& range, const Value& value) {
    std::vector<KeyRange> gaps = Gaps(range);
    for (const KeyRange& gap : gaps) pieces_.emplace(gap.lower, Piece(gap, value));
    return gaps;
  }

  // Returns the pieces that overlap `range`, clipped to it and in order.
  std::vector<Piece> Within(const KeyRange& range) const {
    std::vector<Piece> found;
    auto next = pieces_.upper_bound(range.lower);
    if (next != pieces_.begin()) next = std::prev(next);
    for (; next != pieces_.end() && (range.upper.empty() || next->first < range.upper); ++next) {
      KeyRange common = next->second.first.Intersect(range);
      if (!common.empty()) found.emplace_back(std::move(common), next->second.second);
    }
    return found;
  }

  // Returns the parts of `range` that have no value, in order.
  std::vector<KeyRange> Gaps(const KeyRange& range) const {
    GapFinder finder(range);
    for (const auto& [keys, value] : Within(range)) finder.Add(keys.lower, keys.upper);
    return finder.Gaps();
  }

 private:
  std::map<std::string, Piece> pieces_;  // The key is the piece's lower bound.
};

}  // namespace rutile::recovery
