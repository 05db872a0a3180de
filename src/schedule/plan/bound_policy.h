#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "placement/rules/policy.h"
#include "schedule/plan/cluster_view.h"

namespace rutile::schedule {

// A set of a policy's rules, with one bit for each.
using RuleMask = std::uint32_t;

// A policy whose labels have been evaluated for each store, so that scoring compares only numbers.
class BoundPolicy {
 public:
  using StoreIndex = ClusterView::StoreIndex;

  // `rules` must outlive the object.
  BoundPolicy(const placement::Policy& rules, const std::vector<ClusterView::Store>& stores);

  const placement::Policy& rules() const { return rules_; }
  RuleMask RulesWith(placement::ReplicaRule::Role role) const;
  RuleMask RulesFor(StoreIndex store) const { return matches_[store]; }
  // Returns whether the rule's isolation level forbids replicas on both stores.
  bool Conflict(std::size_t rule, StoreIndex a, StoreIndex b) const {
    return !isolated_[rule].empty() && isolated_[rule][a] == isolated_[rule][b];
  }

  // Returns PD's isolation score. Each pair adds 100^k, where k counts the location labels below
  // the first one in which it differs. Stores that lack a label share one domain. A difference from
  // that domain is uncertain, and counts less.
  double IsolationOf(std::span<const StoreIndex> stores) const;
  // Returns that score on a scale on which the widest label of every policy has the same weight.
  double ScaledIsolationOf(std::span<const StoreIndex> stores) const;
  // Returns for how many location labels a majority of `voters` outlasts any one domain.
  std::size_t CountSurvivedLevels(std::span<const StoreIndex> voters) const;
  // Returns whether `voters` depend on one of the widest domains, and several rules compete for the
  // stores. A better layout may then be two moves away.
  bool MayBeTrapped(std::span<const StoreIndex> voters) const;
  std::uint32_t WidestDomainOf(StoreIndex store) const {
    return levels_.empty() ? 0 : levels_.front()[store];
  }

 private:
  // Numbers the failure domain of each store. It is odd if the store has the domain's last label.
  using Domains = std::vector<std::uint32_t>;

  const placement::Policy& rules_;
  std::vector<RuleMask> matches_;  // It is indexed by store.
  std::vector<Domains> isolated_;  // It is indexed by rule, and empty without an isolation level.
  std::vector<Domains> levels_;    // The location labels of all rules, widest first.
};

// Assigns as many stores as possible to the rules of a policy. It finds augmenting paths, so a
// loose rule never keeps the only store that suits a strict one.
class RuleAssignment {
 public:
  struct Member {
    ClusterView::StoreIndex store = 0;
    RuleMask allowed = 0;
    std::size_t rule = 0;
  };

  explicit RuleAssignment(const BoundPolicy& policy) : policy_(policy) {}

  // Assigns `store` to one of `rules` if that is possible without dropping an earlier store.
  bool Add(ClusterView::StoreIndex store, RuleMask rules);
  std::span<const Member> members() const { return std::span(members_).first(count_); }

 private:
  bool Place(std::size_t member, std::uint32_t* visited);

  const BoundPolicy& policy_;
  std::array<Member, ClusterView::Region::kMaxReplicas + 1> members_ = {};
  std::size_t count_ = 0;
};

}  // namespace rutile::schedule
