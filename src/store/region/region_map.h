#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "store/region/region.h"
#include "store/region/region_boundaries.h"

namespace rutile::store {

// Records which region owns, or is about to own, each key range on a store. No key ever has two
// owners, because a snapshot of one region would overwrite the data of the other.
//
// It covers only user keys. System groups own none, so their claims always succeed.
//
// Not thread-safe: its owner guards it.
class RegionMap {
 public:
  // `boundaries` is updated with every change, unless it is null. `on_change` runs in the middle of
  // every change that may free keys, unless it is empty.
  explicit RegionMap(std::shared_ptr<RegionBoundaries> boundaries = nullptr,
                     std::function<void()> on_change = {})
      : boundaries_(std::move(boundaries)), on_change_(std::move(on_change)) {}

  // Returns whether no other region, apart from `ignored`, owns any key of `region`.
  bool IsFree(const Region& region, RegionId ignored = {}) const;
  // Sets the region's range to exactly that of `region`. Returns false and changes nothing if
  // another region owns part of it.
  bool Claim(const Region& region);
  // Works like Claim(), but the region also keeps its current range and any keys between the two.
  bool Widen(Region region);
  void Release(RegionId region);
  // Arranges that `successor` is widened as soon as `region` is released, before any other region
  // can claim the keys.
  void TransferOnRelease(RegionId region, const Region& successor) {
    successors_[region] = successor;
  }

  // Returns the regions that have a key in [start, end). An empty `end` means no upper bound.
  std::vector<RegionId> Overlapping(std::string_view start, std::string_view end) const;
  // Returns the first region that ends after `key`, or zero if there is none.
  RegionId Seek(std::string_view key) const;
  // Returns the parts of [start, end) that no region owns. Only their start and end keys are set.
  std::vector<Region> Gaps(std::string_view start, std::string_view end) const;
  // Returns the adjacent left neighbor of `region`, or zero if it has none on this store.
  RegionId Before(RegionId region) const;

 private:
  struct Span {
    std::string end = {};  // Exclusive. Empty means no upper bound.
    RegionId region = {};
  };
  using Spans = std::map<std::string, Span, std::less<>>;

  void Erase(RegionId region);
  // Returns the first span that ends after `key`.
  Spans::const_iterator FirstEndingAfter(std::string_view key) const;

  std::shared_ptr<RegionBoundaries> boundaries_;
  std::function<void()> on_change_;
  Spans by_start_;
  std::map<RegionId, std::string> starts_;  // Each region's key in `by_start_`.
  std::map<RegionId, Region> successors_;   // See TransferOnRelease().
};

}  // namespace rutile::store
