#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "placement/pd_settings.h"
#include "placement/placement.h"
#include "schedule/plan/cluster_view.h"

namespace rutile::placement {
struct PolicyMap;
}

namespace rutile::schedule {

// A store without heartbeats for this long is disconnected. It is neither the source nor the target
// of rebalancing.
inline constexpr Duration kDisconnectedAfter = Seconds(20);

// This etcd key exists from the first rule for learners until the last learner is gone; see
// ClusterView::rules_own_learners.
inline constexpr char kRulesOwnLearnersKey[] = "/rutile/rules_own_learners";

// A ClusterView for the planner, together with the stores and routes that its indexes refer to.
struct ClusterInfo {
  ClusterView view = {};
  std::vector<Operator> in_progress = {};           // The replica moves in the replicated state.
  std::vector<placement::StoreStatus> stores = {};  // Parallel to `view.stores`.
  // The replicas and leaders on one store.
  struct StoreTotals {
    std::uint64_t regions = 0;
    std::uint64_t leaders = 0;
    std::uint64_t mib = 0;
    std::uint64_t bytes = 0;      // Unlike `mib`, this counts regions below one MiB.
    std::uint64_t led_bytes = 0;  // The size of the regions that it leads.
  };
  std::vector<StoreTotals> totals = {};        // Parallel to `view.stores`.
  std::vector<placement::Route> regions = {};  // Parallel to `view.regions`.
  std::map<StoreId, ClusterView::StoreIndex> store_indexes = {};
  bool has_all_keys = false;                    // The regions cover all keys without a gap.
  std::map<RegionId, Duration> move_ages = {};  // The caller fills this from its MoveHistory.
  std::set<RegionId> diverged = {};             // The caller fills this; see DivergedRegions.
  std::shared_ptr<const placement::PolicyMap> rules = {};
  placement::PdSettings settings = {};
  Duration max_down_time = {};  // See BuildClusterInfo().

  // Returns the record that `view` would have for this region, without its size and load.
  ClusterView::Region ViewOf(const placement::Route& route) const;
};

// Returns whether the store may be frozen. A region rejects requests while a leader transfer or a
// merge waits for such a store, so neither is started.
inline bool HasMissedHeartbeats(const placement::StoreStatus& store) {
  return store.heartbeat_age.value_or(Duration::max()) > Seconds(2);
}

// Returns whether the store's disk has been blocked for so long that its replicas are replaced like
// those of a store that is down.
bool HasFailedDisk(const placement::StoreStatus& store, Duration max_down_time);

// Returns the cluster as this node's placement sees it. A store is down if its last heartbeat is
// older than `max_down_time`. For a store that has never reported, the age is taken to be
// `unreported_age`.
ClusterInfo BuildClusterInfo(const placement::Placement& placement, Duration max_down_time,
                             Duration unreported_age);
// The same, but with only the given regions.
ClusterInfo BuildClusterInfo(const placement::Placement& placement, Duration max_down_time,
                             Duration unreported_age, std::vector<placement::Route> regions);

}  // namespace rutile::schedule
