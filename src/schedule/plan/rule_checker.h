#pragma once

#include <functional>
#include <optional>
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
// Each operator either raises the fit or removes a replica that serves no rule, so they end. A new
// replica always serves a rule, and a replica on a store that stays is removed without a
// replacement only if all rules can be satisfied.
class RuleChecker {
 public:
  using StoreIndex = ClusterView::StoreIndex;
  // These must outlive the object.
  struct Deps {
    const ClusterView& view;
    const Fitter& fitter;
    const std::vector<TargetClass>& targets;
    std::function<double(StoreIndex)> level_of;  // Returns how full a store is.
  };
  struct Choice {
    Operator op = {};
    Fit fit = {};
    // True if the best targets have no quota. A replica elsewhere would have to be copied again.
    bool must_wait = false;
  };

  RuleChecker(const Deps& deps, std::uint32_t region);

  // Replaces a lost replica, fills a rule, or removes a surplus replica, in that order.
  std::optional<Choice> Repair() const;
  // Moves a voter to a better failure domain.
  std::optional<Choice> Spread() const;

 private:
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
