#include "schedule/plan/fitter.h"

#include <algorithm>
#include <array>
#include <bit>
#include <map>
#include <set>
#include <string>

#include "base/random.h"

namespace rutile::schedule {
namespace {

using RuleRole = placement::ReplicaRule::Role;
constexpr std::size_t kCachedFits = 1024;

}  // namespace

bool Demand::IsSatisfiable() const {
  return std::ranges::all_of(missing, [](std::size_t count) { return count == 0; });
}

Fitter::Fitter(const ClusterView& view)
    : view_(view), bound_(view.policies.size()), cache_(kCachedFits) {
  std::set<std::string> keys;
  for (const placement::Policy& policy : view.policies) {
    for (const placement::ReplicaRule& rule : policy) {
      keys.insert(rule.location_labels.begin(), rule.location_labels.end());
      for (const placement::LabelConstraint& constraint : rule.constraints)
        keys.insert(constraint.key);
    }
  }
  SeededRandom random(1);
  std::map<placement::Labels, std::uint64_t> known;
  for (const ClusterView::Store& store : view.stores) {
    placement::Labels labels = store.labels;
    // A label that no rule names matters only if it reserves the store.
    std::erase_if(labels, [&](const auto& label) {
      return !keys.contains(label.first) && placement::ReplicaRule().Matches({label});
    });
    classes_.push_back(
        store.Stays() ? known.try_emplace(std::move(labels), random.Next()).first->second : 0);
  }
}

const Fitter::Bound& Fitter::Bind(std::uint32_t policy) const {
  std::unique_ptr<Bound>& bound = bound_[policy];
  if (bound == nullptr) {
    bound = std::make_unique<Bound>(Bound{.policy = {view_.policies[policy], view_.stores}});
    bound->demand = ComputeDemand(policy);
  }
  return *bound;
}

Demand Fitter::ComputeDemand(std::uint32_t policy) const {
  const BoundPolicy& bound = PolicyAt(policy);
  Demand demand{.uses_all_stores = true,
                .prefers_leaders = (bound.RulesWith(RuleRole::kLeader) |
                                    bound.RulesWith(RuleRole::kFollower)) != 0};
  for (const placement::ReplicaRule& rule : bound.rules()) {
    (rule.role == RuleRole::kLearner ? demand.learners : demand.voters) += rule.count;
    demand.missing.push_back(rule.count);
  }
  RuleAssignment voters(bound), all(bound);
  for (std::size_t i = 0; i < view_.stores.size(); ++i) {
    if (!view_.stores[i].Stays()) continue;
    const auto store = static_cast<StoreIndex>(i);
    demand.uses_all_stores &= voters.Add(store, ~bound.RulesWith(RuleRole::kLearner));
    all.Add(store, ~RuleMask());
  }
  for (const RuleAssignment::Member& member : all.members()) --demand.missing[member.rule];
  std::size_t& wanted = demand.wanted_voters = voters.members().size();
  if (wanted > 0 && wanted < demand.voters && demand.uses_all_stores && !demand.prefers_leaders) {
    wanted = (wanted - 1) | 1;
  }
  Region region{.policy = policy};
  for (const RuleAssignment::Member& member : voters.members().first(wanted)) {
    region = After(region, {.to = member.store});
  }
  demand.best_isolation = FindBestIsolation(region);
  return demand;
}

double Fitter::FindBestIsolation(Region region) const {
  for (Fit last = {.isolation = -1}; std::exchange(last, Score(region)) != Score(region);) {
    for (std::size_t i = 0; i < view_.stores.size(); ++i) {
      const auto store = static_cast<StoreIndex>(i);
      for (std::size_t voter = 0; voter < region.voters && !region.IsOn(store); ++voter) {
        Region moved = region;
        moved.stores[voter] = store;
        if (Score(moved) > Score(region)) region = moved;
      }
    }
  }
  return Score(region).isolation;
}

Fit Fitter::Score(const Region& region) const {
  std::uint64_t key = region.policy + std::uint64_t{1};
  for (std::size_t i = 0; i < region.count; ++i) {
    key += std::rotl(classes_[region.stores[i]], i < region.voters ? 0 : 29);
  }
  CachedFit& cached = cache_[key % kCachedFits];
  if (cached.key != key) cached = {.key = key, .fit = ComputeFit(region)};
  return cached.fit;
}

Fit Fitter::ComputeFit(const Region& region) const {
  Region staying = region;
  for (const StoreIndex store : region.replicas()) {
    if (!view_.stores[store].Stays())
      staying = After(staying, {.kind = Operator::Kind::kRemove, .from = store});
  }
  const BoundPolicy& policy = PolicyAt(region.policy);
  Fit fit{.isolation = policy.IsolationOf(staying.voter_stores())};
  const RuleAssignment assignment = Assign(staying, ClusterView::kNoStore, 0);
  for (const RuleAssignment::Member& member : assignment.members()) {
    ++(policy.rules()[member.rule].role == RuleRole::kLearner ? fit.learners : fit.voters);
  }
  if (fit.learners > 0) fit.learner_isolation = policy.IsolationOf(staying.learner_stores());
  return fit;
}

bool Fitter::AllowsMove(const Region& region, StoreIndex from, StoreIndex to) const {
  Region moved = region;
  std::replace(moved.stores.begin(), moved.stores.begin() + region.voters, from, to);
  const Fit fit = Score(moved);
  return fit.voters == region.voters && fit >= Score(region);
}

RuleAssignment Fitter::Assign(const Region& region, StoreIndex leader, int rank) const {
  const BoundPolicy& policy = PolicyAt(region.policy);
  const RuleMask learning = policy.RulesWith(RuleRole::kLearner);
  const std::array<RuleMask, 3> by_rank = {~learning,
                                           ~(learning | policy.RulesWith(RuleRole::kFollower)),
                                           policy.RulesWith(RuleRole::kLeader)};
  RuleAssignment assignment(policy);
  if (leader != ClusterView::kNoStore && view_.stores[leader].Stays()) {
    assignment.Add(leader, by_rank[static_cast<std::size_t>(rank)]);
  }
  for (std::size_t i = 0; i < region.count; ++i) {
    const StoreIndex store = region.stores[i];
    if (store == leader || !view_.stores[store].Stays()) continue;
    assignment.Add(store, i < region.voters ? ~learning : learning);
  }
  return assignment;
}

RuleAssignment Fitter::Assign(const Region& region) const {
  if (region.leader >= region.voters) return Assign(region, ClusterView::kNoStore, 0);
  return Assign(region, region.leader_store(), LeaderRank(region, region.leader_store()));
}

int Fitter::LeaderRank(const Region& region, StoreIndex store) const {
  if (!DemandOf(region.policy).prefers_leaders) return 1;
  const Fit fit = Score(region);
  for (int rank = 2; rank > 0; --rank) {
    const RuleAssignment assignment = Assign(region, store, rank);
    const auto members = assignment.members();
    if (!members.empty() && members.front().store == store &&
        members.size() == fit.voters + fit.learners)
      return rank;
  }
  return 0;
}

}  // namespace rutile::schedule
