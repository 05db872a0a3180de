#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "placement/placement.h"
#include "schedule/plan/planner.h"

namespace rutile::schedule {

// A node that was not heard of for so long gets nothing, and is not asked for anything.
inline constexpr Duration kSilence = Seconds(20);

// The cluster as placement knows it here, in the form that the planner takes, and what its numbers
// stand for.
struct DrawnCluster {
  Picture picture = {};
  std::vector<Order> under_way = {};
  std::vector<placement::StoreStatus> stores = {};  // In the picture's order, as are shares.
  // What each store has.
  struct Share {
    std::uint64_t regions = 0;
    std::uint64_t leaders = 0;
    std::uint64_t mib = 0;
    std::uint64_t led_mib = 0;
    std::uint64_t bytes = 0;  // Unlike `mib`, this counts regions below one MiB.
  };
  std::vector<Share> shares = {};
  std::vector<placement::Route> regions = {};
  std::map<StoreId, Picture::StoreIndex> places = {};
  bool has_all_keys = false;                    // The regions have them between them.
  std::map<RegionId, Duration> move_ages = {};  // The caller fills this from its MoveHistory.
};

// Returns whether the store's disk has been blocked for so long that its replicas are replaced like
// those of a dead store.
bool HasFailedDisk(const placement::StoreStatus& store, Duration dead_after);

// A node that was silent for `dead_after` is dead. Who has not been heard of at all was silent for
// `at_least`.
DrawnCluster DrawCluster(const placement::Placement& placement, Duration dead_after,
                         Duration at_least);

}  // namespace rutile::schedule
