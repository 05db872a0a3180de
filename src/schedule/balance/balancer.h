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
#include "placement/placement.h"
#include "schedule/balance/cluster_info.h"
#include "schedule/balance/leader_tenure.h"
#include "schedule/balance/move_history.h"
#include "schedule/balance/operator_step.h"
#include "schedule/plan/leader_handover.h"
#include "schedule/region/region_merger.h"
#include "store/store.h"

namespace rutile::schedule {

// Has replicas and leaders of regions move between nodes as Planner decides, on the node
// that leads placement: replicas of a node that stays silent are made anew elsewhere, and all nodes
// get their share; a node that is to leave is emptied; and placement's own group follows the nodes.
// What was begun is in placement's replicated state and in the members of regions, so the next
// leader goes on with it.
//
// Its orders and placement commands are valid only in the term in which it has decided on them.
//
// Start(), OnOrder(), HandOver() and moves() from any thread; all else runs on the executor, and
// nothing blocks.
class Balancer {
 public:
  struct Options {
    Duration plan_every = Seconds(10);  // Zero: never.
    Duration dead_after = Seconds(600);
    Duration merge_after = Seconds(3600);  // A split; zero: regions never merge.
  };
  struct Parts {
    store::Store& store;
    placement::Placement& placement;
    RegionMerger& merger;
    std::uint64_t region_bytes;  // See RegionSplitter::Options.
    std::function<void(RegionId region, PeerId to)> transfer_leadership;
    Executor& executor;
    const Clock& clock;
    Logger& logger;
    ProblemRegistry& problems;
  };
  // All outlive it and what it has begun.
  Balancer(const Options& options, Parts parts) : options_(options), parts_(std::move(parts)) {}

  void Start();
  // An order for a region that is led here, or was.
  void OnOrder(std::string_view payload);
  // From now on this node hands to others what it leads, as soon as they can take it.
  void HandOver();
  const MoveHistory& moves() const { return history_; }
  // On the executor.
  void SetOptions(const Options& options, std::uint64_t region_bytes) {
    options_ = options;
    parts_.region_bytes = region_bytes;
  }
  // The channel of orders on the transport between stores.
  static constexpr std::uint8_t kChannel = 6;

 private:
  void Look();
  void Tend();
  bool IsPlanDue(const placement::State& state, Instant now);
  void HandOverNow();
  // How long a node was silent, as far as can be known here.
  Duration SilenceOf(const placement::StoreStatus& store) const;
  // Returns whether this node has led for long enough to have heard from every running store.
  bool KnowsAllStores() const;
  bool IsDead(const placement::StoreStatus& store) const;
  // Proposes a command that is void unless this node still leads in the term of its tenure.
  void Execute(const placement::Command& command);
  void RemoveOrphanedLearners(DrawnCluster* drawn);
  // Replaces the problems that the last call has reported.
  void ReportStuck(std::vector<Problem> problems);
  void GoOn(const placement::State& state);
  void Send(const placement::Route& route, RegionOrder order);
  // Of placement's group, one step after the other.
  void TendPlacement();
  void ChangePlacement(std::vector<store::MemberStep> steps);
  void Plan(const placement::State& state);
  // Which regions may merge, and which are to be scattered.
  void Mark(DrawnCluster* drawn) const;
  void BeginMove(const Order& order, const DrawnCluster& drawn);
  // A merged region stays well below the size at which it is split.
  std::uint64_t MostMergedBytes() const { return parts_.region_bytes / 5 * 4; }
  // Who is to leave and has nothing left is let go.
  void LetGo(const DrawnCluster& drawn);
  // It says so itself, and each region's leader has said since when that it does without. What was
  // heard before may be out of date.
  bool IsKnownToBeEmpty(const placement::StoreStatus& store, const DrawnCluster& drawn);
  // Who has got its share serves as all do.
  void Welcome(const DrawnCluster& drawn);

  Options options_;
  Parts parts_;
  LeaderTenure tenure_;
  MoveHistory history_;
  std::size_t stuck_ = 0;                 // The number of problems that are reported.
  std::set<StoreId> accept_order_terms_;  // See NodeNews::accepts_order_terms.
  Instant planned_ = {};
  std::size_t moves_ = 0;             // Under way when it was last looked.
  std::size_t changing_ = 0;          // Nodes that filled or left then.
  std::size_t unsettled_orders_ = 0;  // Proposed, and not in the replicated state yet.
  std::size_t regions_ = 0;           // At the last plan.
  bool is_merging_ = false;           // They were fewer than at the one before.
  Duration took_to_plan_ = {};
  bool may_go_on_ = false;  // There may be more to order than at the last plan.
  std::map<StoreId, Instant> empty_since_ = {};  // Those that leave, as it seems.
  LeaderHandover handover_;
  bool changes_placement_ = false;  // Until it is known what came of it.
};

}  // namespace rutile::schedule
