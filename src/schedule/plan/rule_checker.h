#pragma once

#include <functional>
#include <optional>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "schedule/plan/cluster_view.h"
#include "schedule/plan/fitter.h"

namespace rutile::schedule {

// Stores that can take replicas and have the same Fitter::ClassOf().
struct TargetClass {
  std::vector<ClusterView::StoreIndex> stores = {};
  std::vector<ClusterView::StoreIndex> open = {};  // Those with free quota, emptiest first.
};

// Finds the operator that improves the fit of one region most, like PD's rule checker.
//
// Each operator raises the fit, prepares one that does, or removes a replica that serves no rule,
// so they end. A new replica always serves a rule, and a replica on a store that stays is removed
// without a replacement only if all rules can be satisfied.
class RuleChecker {
 public:
  using StoreIndex = ClusterView::StoreIndex;
  // A policy, and for each replica whether it votes, the rules that it suits and its widest domain.
  using Shape = std::pair<std::uint32_t, std::multiset<std::tuple<bool, RuleMask, std::uint32_t>>>;
  // The references must outlive the object.
  struct Deps {
    const ClusterView& view;
    const Fitter& fitter;
    const std::vector<TargetClass>& targets;
    std::function<double(StoreIndex)> level_of;  // Returns how full a store is.
    mutable std::set<Shape> dead_ends = {};      // MakeWay() has found nothing for these.
  };
  struct Choice {
    Operator op = {};
    Fit fit = {};
    // True if the best targets have no quota. A replica elsewhere would have to be copied again.
    bool must_wait = false;
  };

  RuleChecker(const Deps& deps, std::uint32_t region)
      : RuleChecker(deps, region, deps.view.regions[region]) {}

  // Replaces a lost replica, fills a rule, or removes a surplus replica, in that order.
  std::optional<Choice> Repair() const;
  // Moves a voter to a better failure domain, or moves a replica that is in the way of another.
  std::optional<Choice> Spread() const;

 private:
  RuleChecker(const Deps& deps, std::uint32_t index, const ClusterView::Region& region);

  std::optional<Choice> MoveVoterApart() const;
  // Fills a rule for learners, or else moves a voter apart.
  std::optional<Choice> Improve() const;
  // Finds a move that keeps the fit, and after which Improve() succeeds.
  std::optional<Choice> MakeWay() const;
  std::optional<Choice> FillVoter(StoreIndex lost) const;
  std::optional<Choice> FillLearner(StoreIndex lost) const;
  std::optional<Choice> RemoveOrphan() const;
  // These replace `*best` if the operator is better, with any target or with the given one.
  void TryTargets(Operator::Kind kind, StoreIndex from, std::optional<Choice>* best) const;
  void Try(Operator op, bool must_wait, std::optional<Choice>* best) const;
  // Returns a store that does not stay, preferably one that is down, or kNoStore.
  StoreIndex FindLost(std::span<const StoreIndex> stores) const;
  bool AreVotersLive() const;
  Choice Removal(StoreIndex from) const;

  const Deps& deps_;
  const std::uint32_t index_;
  const ClusterView::Region& region_;
  const Demand& demand_;
  const Fit fit_;
};

}  // namespace rutile::schedule
