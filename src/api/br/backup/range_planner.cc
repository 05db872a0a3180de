#include "api/br/backup/range_planner.h"

#include <algorithm>

#include "codec/memcomparable.h"

namespace rutile::br {

std::string RangePlanner::FirstKeyFrom(const std::string& boundary) const {
  return options_.has_encoded_keys ? codec::MemcomparableLowerBound(boundary) : boundary;
}

std::optional<RegionRange> RangePlanner::Next() {
  if (!std::exchange(is_sorted_, true)) std::ranges::sort(ranges_, {}, &KeyRange::lower);
  while (index_ < ranges_.size()) {
    const KeyRange& range = ranges_[index_];
    if (position_ < range.lower) position_ = range.lower;
    if (!range.Contains(position_)) {
      ++index_;
      continue;
    }
    std::optional<store::LeaseState> replica =
        seek_(options_.has_encoded_keys ? codec::EncodeMemcomparable(position_) : position_);
    if (!replica) {
      // Either this store has no later region, or one was removed just now. BR asks again.
      ++index_;
      continue;
    }
    const store::Region& region = *replica->region;
    if (std::string first = FirstKeyFrom(region.start_key); first > position_) {
      position_ = std::move(first);
      continue;
    }
    const std::string end = FirstKeyFrom(region.end_key);
    if (!region.end_key.empty() && end <= position_) {
      // The region has split since it was found. BR asks again for the rest of the range.
      ++index_;
      continue;
    }
    KeyRange keys = range.Intersect({.lower = position_, .upper = end});
    position_ = keys.upper;
    if (keys.upper.empty()) index_ = ranges_.size();
    if (region.IsUninitialized() || !(replica->is_leader || options_.allows_followers)) continue;
    return RegionRange{.keys = std::move(keys), .replica = *std::move(replica)};
  }
  return std::nullopt;
}

}  // namespace rutile::br
