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

// A region and its leader, according to the leader's last heartbeat.
struct Route {
  store::Region region = {};
  std::optional<store::Peer> leader = {};  // It is absent until a leader has reported.
  Term term = {};                          // The term in which `leader` has reported.
  Instant at = {};                         // When the last heartbeat was received.
  // When the region was first reported after its last split. RouteTable sets it.
  Instant split_at = {};
  // This is what a split has left of a stale route; see RouteTable, which sets it.
  bool is_trimmed = false;

  friend bool operator==(const Route&, const Route&) = default;
};

// Maps keys to regions. It is built from region heartbeats, which may be late, duplicated or
// reordered.
//
// Once a key has a route, it always has one. If one child of a split is reported before the others,
// the remaining keys keep the parent's route, trimmed to their range. A client that follows such a
// stale route learns the new regions from the store's error.
//
// Not thread-safe.
class RouteTable {
 public:
  // Inserts `route`, replacing or trimming the routes that it overlaps. Returns false if it is not
  // newer than all of them. A repeated report only refreshes Route::at.
  bool Update(Route route);

  // These return the route of the region that contains `key`, of the region before that one, and of
  // the region with a given id.
  std::optional<Route> Find(std::string_view key) const;
  std::optional<Route> FindBefore(std::string_view key) const;
  std::optional<Route> Find(RegionId region) const;
  // Returns up to `limit` routes in key order, from the one that contains `start` until `end`. A
  // zero limit or an empty `end` means no bound.
  std::vector<Route> Scan(std::string_view start, std::string_view end, std::size_t limit) const;
  std::size_t size() const { return by_start_.size(); }

 private:
  using Routes = std::map<std::string, Route, std::less<>>;
  void Insert(Route route);
  void Erase(Routes::iterator route);

  Routes by_start_;
  // An index by region id. A region has several entries if its stale route was trimmed into several
  // pieces.
  std::set<std::pair<RegionId, std::string>> starts_;
};

}  // namespace rutile::placement
