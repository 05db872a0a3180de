#pragma once

#include <functional>
#include <map>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/time.h"
#include "env/env.h"
#include "placement/keyspace/keyspace_bounds.h"
#include "placement/placement.h"
#include "schedule/balance/cluster_info.h"
#include "schedule/balance/diverged_regions.h"
#include "schedule/balance/leader_tenure.h"
#include "schedule/balance/move_history.h"
#include "schedule/balance/operator_step.h"
#include "schedule/balance/store_limiter.h"
#include "schedule/plan/leader_handover.h"
#include "schedule/region/region_merger.h"
#include "store/admin/member_change.h"
#include "store/liveness/transfer_reason.h"
#include "store/region_access.h"

namespace rutile::store {
class Store;
}

namespace rutile::schedule {

// Runs the Planner on the placement leader and executes its operators, like PD's coordinator.
//
// It re-replicates the data of stores that are down, rebalances replicas and leaders, empties
// stores that are being decommissioned, and adjusts the members of placement's own Raft group. On
// each tick it derives the next step of every replica move and sends it to the region's leader,
// whose Balancer executes it. Progress is recorded only in placement's replicated state and in the
// region descriptors, so the next leader can resume it. Steps and placement commands are valid only
// in the term in which they were decided.
//
// Start(), OnOperatorStep(), StartEvictingLeaders(), moves() and diverged() are thread-safe.
// Everything else runs on the executor. Nothing blocks.
class Balancer {
 public:
  struct Options {
    Duration plan_interval = Seconds(10);  // Zero disables scheduling.
    // A store without heartbeats for this long is down, and its replicas are replaced. It
    // corresponds to PD's max-store-down-time.
    Duration max_down_time = Seconds(600);
    // The minimum time between a region's split and its merge, like PD's split-merge-interval. Zero
    // disables merging.
    Duration merge_after = Seconds(3600);
  };
  // Returns the regions that this store leads and whose replicas differ. Any thread may call it.
  using ListDiverged = std::function<std::vector<store::LeaseState>()>;
  struct Deps {
    store::Store& store;
    placement::Placement& placement;
    RegionMerger& merger;
    std::uint64_t region_bytes;  // See RegionSplitter::Options.
    std::function<void(RegionId region, PeerId to, store::TransferReason)> transfer_leadership;
    Executor& executor;
    const Clock& clock;
    Logger& logger;
    ProblemRegistry& problems;
    std::function<placement::KeyspaceBounds()> keyspace_bounds;  // No merge crosses these.
    ListDiverged list_diverged;
  };
  // The references in `deps` must outlive the object and the tasks that it posts.
  Balancer(const Options& options, Deps deps) : options_(options), deps_(std::move(deps)) {}

  void Start();
  // Executes an encoded OperatorStep. It is ignored if it is stale or this node does not lead the
  // region. It also handles a LearnerCheck and a DivergenceReport, which share the channel.
  void OnOperatorStep(std::string_view payload);
  // From now on, transfers this node's leaders to other stores as soon as those can take them.
  void StartEvictingLeaders();
  const MoveHistory& moves() const { return history_; }
  std::set<RegionId> diverged() const { return diverged_.At(deps_.clock.Now()); }
  // REQUIRES: this runs on the executor.
  void SetOptions(const Options& options, std::uint64_t region_bytes) {
    options_ = options;
    deps_.region_bytes = region_bytes;
  }
  // A merged region stays well below `region_bytes`, the size at which it is split.
  static std::uint64_t MaxMergedBytes(std::uint64_t region_bytes) { return region_bytes / 5 * 4; }
  // The datagram channel of operator steps.
  static constexpr std::uint8_t kChannel = 6;

 private:
  void OnTimer();
  void Tick();
  void ReportDiverged();
  // Returns whether `step` would merge a diverged region, or remove a voter of it that is up. The
  // placement leader may not have heard of the divergence yet.
  bool EndangersDiverged(const OperatorStep& step, const store::Region& region) const;
  bool IsPlanDue(const placement::State& state, Instant now);
  void EvictLeaders(store::TransferReason reason);
  // Returns how long the store has sent no heartbeat, or a lower bound if this node has never
  // received one. It is infinite for a store that unsafe recovery has fenced.
  Duration HeartbeatAgeOf(const placement::StoreStatus& store) const;
  // Returns whether this node has led for long enough to have a heartbeat from every running store.
  bool KnowsAllStores() const;
  bool IsDown(const placement::StoreStatus& store) const;
  // Proposes a command that has no effect unless this node still leads in the term of its tenure.
  void Execute(const placement::Command& command);
  // Keeps kRulesOwnLearnersKey up to date.
  void RecordLearnerRules(ClusterInfo* cluster);
  ClusterInfo BuildWithoutRegions() const;
  void RemoveOrphanedLearners(ClusterInfo* cluster);
  // Replaces the problems that the last call has reported.
  void ReportStuck(std::vector<Problem> problems);
  // Sends the next step of each replica move, and ends the moves that are finished or canceled.
  void DispatchOperators(const placement::State& state);
  void Send(const placement::Route& route, OperatorStep op);
  // Starts the next change of placement's own Raft group, unless one is in progress.
  void CheckPlacementGroup();
  void ChangePlacementGroup(std::vector<store::MemberStep> changes);
  void Plan(const placement::State& state);
  // Marks the regions that may merge and those that are to be scattered.
  void MarkCandidates(ClusterInfo* cluster) const;
  std::uint64_t MaxMergedBytes() const { return MaxMergedBytes(deps_.region_bytes); }
  void BeginMove(const Operator& op, std::string_view reason, const ClusterInfo& cluster);
  // Makes each decommissioning store that is known to be empty a tombstone.
  void FinishDecommissions(const ClusterInfo& cluster);
  // Returns whether a store that seems empty really is. Routes may be stale, so every region must
  // have reported again since the store first seemed empty. A reachable store with a working disk
  // must also report that it has no replicas.
  bool IsKnownToBeEmpty(const placement::StoreStatus& store, const ClusterInfo& cluster);
  // Changes each preparing store that has received its share of the data to kServing. If
  // nothing is left to move, a smaller share is all that the rules allow.
  void FinishPreparing(const ClusterInfo& cluster, bool is_settled);

  Options options_;
  Deps deps_;
  LeaderTenure tenure_;
  // The state at the last tick, if this node led placement then.
  std::shared_ptr<const placement::State> last_state_;
  MoveHistory history_;
  DivergedRegions diverged_;
  std::size_t stuck_count_ = 0;       // The number of problems that are currently reported.
  std::set<StoreId> fencing_stores_;  // See NodeAbilities::accepts_fenced_steps.
  Instant last_plan_at_ = {};
  std::shared_ptr<const placement::PolicyMap> last_rules_;  // The rules at the last IsPlanDue().
  std::size_t last_move_count_ = 0;      // The moves in progress at the last IsPlanDue().
  std::size_t last_changing_count_ = 0;  // The preparing and decommissioning stores at that time.
  std::size_t pending_proposals_ = 0;    // The BeginMove commands that are in flight.
  std::size_t last_region_count_ = 0;    // The number of regions at the last plan.
  bool is_merging_ = false;              // The last plan saw fewer regions than the one before it.
  Duration last_plan_duration_ = {};
  bool needs_plan_ = false;  // A new plan may find work that the last one did not.
  // Since when each decommissioning store has seemed to have no replicas.
  std::map<StoreId, Instant> empty_since_ = {};
  LeaderHandover handover_;
  StoreLimiter limiter_;
  bool is_changing_group_ = false;  // A membership change of placement's group is in flight.
};

}  // namespace rutile::schedule
