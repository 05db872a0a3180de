#pragma once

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

// Which keys the replicas of a store have, or are about to get. No key is ever two regions': a
// snapshot that brings what another region has here would write over it.
//
// Only of users' keys: the system's own groups have none. A pure value; the owner guards it.
class RegionMap {
 public:
  // `borders` hears of every change; null: nobody does.
  explicit RegionMap(std::shared_ptr<RegionBorders> borders = nullptr)
      : borders_(std::move(borders)) {}

  // Whether no other region has any of the region's keys.
  bool IsFree(const Region& region, RegionId but_for = {}) const;
  // From now on the region has these keys, and no others. False, with nothing changed, where
  // another has some of them.
  bool Claim(const Region& region);
  // The same, and it keeps those that it had.
  bool Widen(Region region);
  void Release(RegionId region);
  // When `region` is released, `heir` is widened before anybody else can claim the keys.
  void Bequeath(RegionId region, const Region& heir) { heirs_[region] = heir; }

  // Returns the regions that have a key in [start, end). An empty `end` means no upper bound.
  std::vector<RegionId> Overlapping(std::string_view start, std::string_view end) const;
  // Returns the parts of that range that no region has. Only their keys are set.
  std::vector<Region> Gaps(std::string_view start, std::string_view end) const;
  // The region whose keys end where those of `region` begin; zero: none that is here.
  RegionId Before(RegionId region) const;

 private:
  struct Span {
    std::string end = {};  // Exclusive; empty is no end.
    RegionId region = {};
  };
  using Spans = std::map<std::string, Span, std::less<>>;

  void Erase(RegionId region);
  // The first that ends behind `key`.
  Spans::const_iterator FirstFrom(std::string_view key) const;

  std::shared_ptr<RegionBorders> borders_;
  Spans by_start_;
  std::map<RegionId, std::string> starts_;
  std::map<RegionId, Region> heirs_;
};

}  // namespace rutile::store
