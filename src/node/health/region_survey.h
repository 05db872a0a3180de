#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "node/health/health_report.h"
#include "placement/cluster/route_table.h"
#include "placement/rules/policy.h"
#include "store/read/read_delegate.h"
#include "store/replica/replica_status.h"

namespace rutile::node {

// Where the replicas of a region are.
struct RegionLayout {
  StoreId leader = {};                 // Zero if it is unknown.
  std::vector<StoreId> voters = {};    // Sorted. During a membership change, the new voters.
  std::vector<StoreId> outgoing = {};  // The old voters of a joint configuration.
  std::vector<StoreId> planned = {};  // The voters after a move in progress, if that is considered.
  std::uint64_t wanted = 0;  // The voters that its rules ask for, or zero under the default rule.

  static RegionLayout Of(const store::Region& region, StoreId leader);
  friend auto operator<=>(const RegionLayout&, const RegionLayout&) = default;
};

// The result of one pass over a node's replicas and its route table.
struct SurveyResult {
  std::vector<Finding> findings = {};
  std::map<RegionLayout, RegionSample> layouts = {};  // The routed regions, grouped by layout.
  RegionSample lacking_learners = {};
  // The number of key ranges that no leader has reported, and the first of them.
  std::uint64_t unrouted_ranges = 0;
  std::string unrouted_start = {};
  std::string unrouted_end = {};
};

// Finds what is wrong with the regions that one node can see.
//
// The caller shows it every local replica and every route, and then finishes the pass. A defect
// becomes overdue when consecutive passes have found it for kGracePeriod, so ordinary elections,
// splits, merges and moves never do. A replica is behind when it has not reached a log index that
// its region had kGracePeriod ago, which does not depend on the write rate. The survey keeps state
// only for regions with a defect or with entries in flight.
//
// Not thread-safe.
class RegionSurvey {
 public:
  static constexpr Duration kGracePeriod = Seconds(6);

  explicit RegionSurvey(StoreId self) : self_(self) {}

  // `route` is the route of the replica's region, or of its start key if the region has none.
  // `has_consistent_data` comes from the replica's LeaseState.
  void AddReplica(const store::ReplicaStatus& replica, bool has_consistent_data,
                  const std::optional<placement::Route>& route, Instant now);
  // Routes must be added in key order. `lease` is the lease state of the route's region on this
  // store, if the store has a replica. See RegionLayout for `wanted`.
  void AddRoute(const placement::Route& route, const std::optional<store::LeaseState>& lease,
                Instant now, std::uint64_t wanted = 0);
  // Records the region if it lacks a learner that `policy` asks for.
  void CheckLearners(const store::Region& region, const placement::Policy& policy);
  // Reports that this store has no data of the placement group.
  void AddMissingPlacement(Instant now);
  SurveyResult FinishPass();

 private:
  using DefectKey = std::tuple<Finding::Kind, StoreId, RegionId>;
  // A log index that a replica has yet to reach.
  struct Goal {
    Index index = {};
    Instant since = {};
    bool was_missed = false;  // An earlier pass has already found it not reached.
  };
  // Followers are tracked by their match index, and the local replica by its applied index.
  using GoalKey = std::pair<RegionId, PeerId>;
  struct Pass {
    std::map<DefectKey, Instant> defects = {};  // Each with the time at which it began.
    std::map<GoalKey, Goal> goals = {};
  };

  void CheckFollowers(const store::ReplicaStatus& leader, Instant now);
  // Records the replica as behind if it has missed the goal from an earlier pass. Otherwise sets
  // `wanted` as its next goal, unless it has reached that already.
  void CheckProgress(RegionId region, const store::Peer& peer, Index reached, Index wanted,
                     Instant now);
  // Records a defect that began at `since`, unless the previous pass knows an earlier time.
  void AddDefect(Finding::Kind kind, StoreId store, RegionId region, Instant since, Instant now);
  void AddUnrouted(const std::string& start, const std::string& end);

  const StoreId self_;
  Pass previous_;
  Pass current_;
  // The findings of the current pass, each with its overdue regions. An empty sample means that the
  // defect was found but is not overdue in any region.
  std::map<std::pair<Finding::Kind, StoreId>, RegionSample> findings_;
  SurveyResult result_;
  // The end of the routes of this pass so far. It is absent once they reach the last key.
  std::optional<std::string> routed_to_ = std::string();
};

}  // namespace rutile::node
