#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "schedule/plan/bound_policy.h"
#include "schedule/plan/cluster_view.h"

namespace rutile::schedule {

// How well a set of replicas fits its policy. Greater is better. Replicas on stores that are down
// or being decommissioned do not count.
struct Fit {
  std::size_t voters = 0;  // These two count the replicas that a rule asks for, in that role.
  std::size_t learners = 0;
  double isolation =
      0;  // Unlike PD's, it covers all voters together, because they form one quorum.
  double learner_isolation = 0;

  std::pair<std::size_t, std::size_t> filled() const { return {voters, learners}; }
  friend auto operator<=>(const Fit&, const Fit&) = default;
};

// What a policy asks for, and how much of it the stores that stay can provide.
struct Demand {
  std::size_t voters = 0;
  std::size_t learners = 0;
  // The number of voters to which a region grows. If the cluster merely has too few stores, it is
  // odd, because an even number tolerates no more failures.
  std::size_t wanted_voters = 0;
  double best_isolation = 0;     // No single move improves on this with `wanted_voters` voters.
  bool uses_all_stores = false;  // Each store that stays is needed as a voter.
  bool prefers_leaders = false;
  std::vector<std::size_t> missing = {};  // For each rule, the replicas that no store can hold.

  bool IsSatisfiable() const;
};

// Scores sets of replicas under the policies of a ClusterView. Everything that moves a replica or a
// leader asks this class, so no two movers can disagree about which layout is better.
//
// The results are pure functions of the view's stores and policies. They are cached, so the object
// is not thread-safe.
class Fitter {
 public:
  using Region = ClusterView::Region;
  using StoreIndex = ClusterView::StoreIndex;

  // `view` must outlive the object.
  explicit Fitter(const ClusterView& view);

  Fit Score(const Region& region) const;
  // Returns whether every voter serves a rule after this one has moved, and the fit is no worse.
  bool AllowsMove(const Region& region, StoreIndex from, StoreIndex to) const;
  // Returns 2 if the voter on `store` should lead, 1 if it may, and 0 if it should not.
  int LeaderRank(const Region& region, StoreIndex store) const;
  // Returns the assignment that Score() counts, with the best possible role for the leader.
  RuleAssignment Assign(const Region& region) const;

  const Demand& DemandOf(std::uint32_t policy) const { return Bind(policy).demand; }
  const BoundPolicy& PolicyAt(std::uint32_t policy) const { return Bind(policy).policy; }
  // Stores of the same class are interchangeable under all policies.
  std::uint64_t ClassOf(StoreIndex store) const { return classes_[store]; }

 private:
  struct Bound {
    BoundPolicy policy;
    Demand demand = {};
  };
  struct CachedFit {
    std::uint64_t key = 0;
    Fit fit = {};
  };

  const Bound& Bind(std::uint32_t policy) const;
  Demand ComputeDemand(std::uint32_t policy) const;
  double FindBestIsolation(Region region) const;
  Fit ComputeFit(const Region& region) const;
  // Assigns the voter on `leader` first, and only to a rule of at least that rank.
  RuleAssignment Assign(const Region& region, StoreIndex leader, int rank) const;

  const ClusterView& view_;
  // Each class is a random number, so that their sum identifies a set of replicas.
  std::vector<std::uint64_t> classes_;
  mutable std::vector<std::unique_ptr<Bound>> bound_;  // A policy is bound when it is first used.
  mutable std::vector<CachedFit> cache_;
};

}  // namespace rutile::schedule
