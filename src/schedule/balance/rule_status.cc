#include "schedule/balance/rule_status.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <string>

#include "base/printable.h"
#include "placement/rules/policy_map.h"
#include "schedule/plan/planner.h"

namespace rutile::schedule {
namespace {

constexpr std::size_t kMaxReportedRules = 8;

RegionFit FitWith(const Fitter& fitter, const ClusterInfo& cluster,
                  const ClusterView::Region& region) {
  using Role = placement::ReplicaRule::Role;
  const BoundPolicy& policy = fitter.PolicyAt(region.policy);
  const RuleAssignment assignment = fitter.Assign(region);
  const auto members = assignment.members();
  RegionFit fit{.rules = std::vector<RegionFit::Rule>(policy.rules().size())};
  std::vector<std::vector<ClusterView::StoreIndex>> stores(fit.rules.size());
  for (const ClusterView::StoreIndex store : region.replicas()) {
    const StoreId id = cluster.stores[store].info.id;
    const auto member = std::ranges::find(members, store, &RuleAssignment::Member::store);
    if (member == members.end()) {
      fit.orphans.push_back(id);
      continue;
    }
    RegionFit::Rule& rule = fit.rules[member->rule];
    rule.stores.push_back(id);
    const Role wrong = store == region.leader_store() ? Role::kFollower : Role::kLeader;
    if (policy.rules()[member->rule].role == wrong) rule.wrong_role.push_back(id);
    stores[member->rule].push_back(store);
    rule.isolation_score = policy.IsolationOf(stores[member->rule]);
  }
  return fit;
}

// A cluster with fewer nodes than its replication factor breaks no rule that anyone has written.
bool IsSmallCluster(const Demand& demand, const std::string& rule) {
  return demand.uses_all_stores && demand.wanted_voters < demand.voters && rule == "pd/default";
}

// Returns whether `rule` places a leader, and none of its stores can lead at present.
bool LacksLeaderStore(const ClusterView& view, const placement::ReplicaRule& rule) {
  return rule.role == placement::ReplicaRule::Role::kLeader &&
         std::ranges::none_of(view.stores, [&rule](const ClusterView::Store& store) {
           return store.state == ClusterView::Store::State::kUp && store.IsLive() &&
                  !store.has_unhealthy_disk && rule.Matches(store.labels);
         });
}

bool FollowsRules(const Fitter& fitter, const ClusterInfo& cluster,
                  const ClusterView::Region& region) {
  const Demand& demand = fitter.DemandOf(region.policy);
  const Fit fit = fitter.Score(region);
  const bool is_small = region.policy == 0 && demand.uses_all_stores;
  if (fit.voters < (is_small ? demand.wanted_voters : demand.voters) ||
      fit.voters < region.voters || fit.learners < demand.learners)
    return false;
  return !demand.prefers_leaders ||
         std::ranges::all_of(FitWith(fitter, cluster, region).rules,
                             [](const auto& rule) { return rule.wrong_role.empty(); });
}

}  // namespace

RegionFit FitRegion(const ClusterInfo& cluster, std::uint32_t region) {
  return FitWith(Fitter(cluster.view), cluster, cluster.view.regions[region]);
}

ReplicationState ReplicationStateOf(const placement::Placement& placement, Duration max_down_time,
                                    const KeyRange& range) {
  const ClusterInfo cluster =
      BuildClusterInfo(placement, max_down_time, /*unreported_age=*/{},
                       placement.regions().ScanRoutes(range.lower, range.upper, 0));
  const Planner planner(cluster.view, cluster.in_progress);
  const auto lacks_leader = [&cluster](const auto& rule) {
    return LacksLeaderStore(cluster.view, rule);
  };
  bool is_done = !cluster.regions.empty();
  // A new learner is a member before it has its data.
  is_done &=
      std::ranges::count(cluster.in_progress, Operator::Kind::kAddLearner, &Operator::kind) == 0;
  std::string_view covered = range.lower;
  for (std::uint32_t i = 0; i < cluster.regions.size(); ++i) {
    const ClusterView::Region& region = cluster.view.regions[i];
    is_done &= cluster.regions[i].region.start_key <= covered;
    covered = cluster.regions[i].region.end_key;
    if (!region.spans_rules &&
        std::ranges::any_of(cluster.rules->policies[region.policy], lacks_leader))
      return ReplicationState::kPending;
    if (region.spans_rules || region.is_changing || planner.CanImprove(i)) {
      is_done = false;
    } else if (!FollowsRules(planner.fitter(), cluster, region)) {
      return ReplicationState::kPending;
    }
  }
  is_done &= covered.empty() || (!range.upper.empty() && covered >= range.upper);
  return is_done ? ReplicationState::kReplicated : ReplicationState::kInProgress;
}

std::vector<Problem> FindUnsatisfiableRules(const placement::Placement& placement,
                                            Duration max_down_time) {
  const ClusterInfo cluster = BuildClusterInfo(placement, max_down_time, /*unreported_age=*/{}, {});
  const Fitter fitter(cluster.view);
  std::set<std::uint32_t> used;
  for (const placement::PolicyMap::Range& range : cluster.rules->ranges) used.insert(range.policy);
  std::set<std::string> reported;
  std::vector<Problem> problems;
  for (const std::uint32_t policy : used) {
    const Demand& demand = fitter.DemandOf(policy);
    for (std::size_t rule = 0; rule < demand.missing.size(); ++rule) {
      const std::string& name = cluster.rules->names[policy][rule];
      const placement::ReplicaRule& wanted = cluster.view.policies[policy][rule];
      const bool lacks_stores = demand.missing[rule] > 0 && !IsSmallCluster(demand, name);
      if (!lacks_stores && !LacksLeaderStore(cluster.view, wanted)) continue;
      if (!reported.insert(name).second) continue;
      const std::string reason =
          lacks_stores ? fmt::format("there are suitable nodes for {} of its {} replicas",
                                     wanted.count - demand.missing[rule], wanted.count)
                       : "the nodes for its leader are drained, disconnected or unable to write";
      problems.push_back(
          {.kind = "rule_unsatisfiable",
           .what = fmt::format("the placement rule {} cannot be satisfied: {}", Printable(name),
                               reason),
           .action = fmt::format("{} nodes, or change the rule; `rutile rule list` shows it",
                                 lacks_stores ? "add or label" : "resume or repair those")});
      if (problems.size() == kMaxReportedRules) return problems;
    }
  }
  return problems;
}

}  // namespace rutile::schedule
