#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "store/region/region.h"

namespace rutile::placement {

// Where a region is, as far as its leader has said.
struct Route {
  store::Region region = {};
  std::optional<store::Peer> leader = {};  // Nothing: nobody has claimed it yet.
  Term term = {};                          // In which `leader` led.
  Instant at = {};                         // When that was last heard.
  Instant split_at = {};  // When it was first heard of after its last split; the table keeps it.

  friend bool operator==(const Route&, const Route&) = default;
};

// The map from keys to regions, learned from reports that may come late, twice and out of order. A
// pure value; the owner guards it.
//
// A key that had a region always has one. Where a part of a region is reported before the others,
// they keep the old one, with the borders that are left of it: whoever asks there is told what has
// become of it.
class RouteTable {
 public:
  // Takes a report in. Returns false when it is older than what is known here of any of its keys.
  bool Report(Route route);

  // The route of the region that holds `key`; of the one before that; of a region.
  std::optional<Route> Find(std::string_view key) const;
  std::optional<Route> FindBefore(std::string_view key) const;
  std::optional<Route> Find(RegionId region) const;
  // Routes from the one that holds `start` on, in the order of keys, until `limit` (0: all) are
  // found or `end` (empty: none) is reached.
  std::vector<Route> Scan(std::string_view start, std::string_view end, std::size_t limit) const;
  std::size_t size() const { return by_start_.size(); }

 private:
  using Routes = std::map<std::string, Route, std::less<>>;
  void Insert(Route route);
  void Erase(Routes::iterator route);

  Routes by_start_;
  std::set<std::pair<RegionId, std::string>> starts_;  // Several, where some keep the old one.
};

}  // namespace rutile::placement
