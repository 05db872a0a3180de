#include "sim/checkers/layout_checker.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>

namespace rutile::sim {
namespace {

using ReplicaRole = placement::ReplicaRule::Role;

std::string LabelValue(const placement::Labels& labels, const std::string& key) {
  return labels.contains(key) ? labels.at(key) : "";
}

bool MeetsConstraint(const placement::Labels& labels,
                     const placement::LabelConstraint& constraint) {
  using Op = placement::LabelConstraint::Op;
  const std::string value = LabelValue(labels, constraint.key);
  if (constraint.op == Op::kExists || constraint.op == Op::kNotExists) {
    return value.empty() == (constraint.op == Op::kNotExists);
  }
  return (std::ranges::count(constraint.values, value) > 0) == (constraint.op == Op::kIn);
}

std::size_t CountReplicas(const placement::Policy& policy, bool with_learners) {
  std::size_t count = 0;
  for (const placement::ReplicaRule& rule : policy) {
    if (with_learners || rule.role != ReplicaRole::kLearner) count += rule.count;
  }
  return count;
}

// A second learner may need more moves than the scheduler looks ahead.
bool HasSeveralLearners(const placement::Policy& policy) {
  return CountReplicas(policy, /*with_learners=*/true) >
         CountReplicas(policy, /*with_learners=*/false) + 1;
}

// Finds distinct nodes for all replicas of a policy, by backtracking.
class LayoutSearch {
 public:
  struct Candidate {
    placement::Labels labels = {};
    std::optional<ReplicaRole> role = {};  // A node without a role can take any.
    const placement::ReplicaRule* serves = nullptr;

    friend bool operator==(const Candidate&, const Candidate&) = default;
  };

  LayoutSearch(placement::Policy policy, std::vector<Candidate> nodes, bool must_survive)
      : policy_(std::move(policy)), nodes_(std::move(nodes)), must_survive_(must_survive) {
    // A search fails soonest if equal nodes are adjacent and the strictest rule comes first.
    std::ranges::stable_sort(nodes_, {}, &Candidate::labels);
    std::ranges::stable_sort(policy_, {}, [this](const placement::ReplicaRule& rule) {
      return std::ranges::count_if(nodes_,
                                   [&](const Candidate& node) { return Suits(node, rule); });
    });
  }

  // Completes the rule that has `filled` nodes, all before the node `next`, and all later rules.
  bool Fill(std::size_t rule = 0, std::size_t filled = 0, std::size_t next = 0) {
    if (rule == policy_.size()) return true;
    if (filled == policy_[rule].count) return Fill(rule + 1);
    for (std::size_t i = next; i < nodes_.size(); ++i) {
      Candidate& node = nodes_[i];
      if (node.serves != nullptr || (i > next && node == nodes_[i - 1])) continue;
      if (!Suits(node, policy_[rule]) || IsCrowded(node, policy_[rule])) continue;
      node.serves = &policy_[rule];
      if (Fill(rule, filled + 1, i + 1)) return true;
      node.serves = nullptr;
    }
    return false;
  }

  static bool Suits(const Candidate& node, const placement::ReplicaRule& rule) {
    const bool has_role = !node.role || node.role == rule.role ||
                          (rule.role == ReplicaRole::kVoter && node.role != ReplicaRole::kLearner);
    return has_role && std::ranges::all_of(rule.constraints, [&](const auto& constraint) {
             return MeetsConstraint(node.labels, constraint);
           });
  }

 private:
  static bool AreIsolated(const Candidate& a, const Candidate& b,
                          const placement::ReplicaRule& rule) {
    for (const std::string& key : rule.location_labels) {
      if (LabelValue(a.labels, key) != LabelValue(b.labels, key)) return true;
      if (key == rule.isolation_level) return false;
    }
    return true;
  }

  bool IsCrowded(const Candidate& node, const placement::ReplicaRule& rule) const {
    std::size_t zone_voters = 1;
    for (const Candidate& other : nodes_) {
      if (other.serves == &rule && !AreIsolated(node, other, rule)) return true;
      const bool votes = other.serves != nullptr && other.serves->role != ReplicaRole::kLearner;
      if (votes && ZoneOf(other.labels) == ZoneOf(node.labels)) ++zone_voters;
    }
    if (!must_survive_ || rule.role == ReplicaRole::kLearner) return false;
    return ZoneOf(node.labels).empty() ||
           2 * zone_voters >= CountReplicas(policy_, /*with_learners=*/false);
  }

  placement::Policy policy_;
  std::vector<Candidate> nodes_;
  const bool must_survive_;
};

}  // namespace

std::string ZoneOf(const placement::Labels& labels) {
  return LabelValue(labels, placement::kZoneLabel);
}

std::set<std::size_t> VotingNodes(const store::Region& region) {
  std::set<std::size_t> nodes;
  for (const store::Peer& peer : region.peers) {
    if (peer.role != store::PeerRole::kLearner) nodes.insert(peer.store.value() - 1);
  }
  return nodes;
}

bool KeepsQuorum(const store::Region& region, const std::set<std::size_t>& stopped) {
  const std::set<std::size_t> voters = VotingNodes(region);
  const auto lost =
      std::ranges::count_if(voters, [&](std::size_t node) { return stopped.contains(node); });
  return 2 * lost < std::ssize(voters);
}

std::set<std::string> LayoutChecker::Boundaries() const {
  std::set<std::string> keys = {""};
  for (const auto& [index, bundle] : options_.bundles) {
    keys.insert(bundle.range.lower);
    keys.insert(bundle.range.upper);
  }
  return keys;
}

placement::Policy LayoutChecker::PolicyAt(const std::string& key) const {
  placement::Policy policy = {{.count = options_.replicas}};
  for (const auto& [index, bundle] : options_.bundles) {
    if (!bundle.range.Contains(key)) continue;
    if (bundle.overrides) policy.clear();
    policy.insert(policy.end(), bundle.rules.begin(), bundle.rules.end());
  }
  return policy;
}

bool LayoutChecker::IsPossible(const placement::Policy& policy, bool must_survive) {
  const auto [known, is_new] = possible_.try_emplace({policy, must_survive});
  if (!is_new) return known->second;
  std::vector<LayoutSearch::Candidate> nodes;
  nodes.reserve(options_.nodes.size());
  for (const auto& [node, labels] : options_.nodes) nodes.push_back({.labels = labels});
  known->second = LayoutSearch(policy, std::move(nodes), must_survive).Fill();
  return known->second;
}

bool LayoutChecker::AreRulesGuaranteed() {
  return std::ranges::all_of(Boundaries(), [this](const std::string& key) {
    const placement::Policy policy = PolicyAt(key);
    return !HasSeveralLearners(policy) && IsPossible(policy, /*must_survive=*/false);
  });
}

bool LayoutChecker::Follows(const LedRegion& led, const placement::Policy& policy) const {
  const std::set<std::size_t> voters = VotingNodes(led.region);
  if (voters.size() != CountReplicas(policy, /*with_learners=*/false)) return false;
  const bool has_extra = led.region.peers.size() > CountReplicas(policy, /*with_learners=*/true);
  if (has_extra && !options_.allows_extra_learners) return false;
  std::vector<LayoutSearch::Candidate> replicas;
  for (const store::Peer& peer : led.region.peers) {
    const std::size_t node = peer.store.value() - 1;
    if (!options_.nodes.contains(node)) return false;
    const ReplicaRole other =
        voters.contains(node) ? ReplicaRole::kFollower : ReplicaRole::kLearner;
    replicas.push_back({.labels = options_.nodes.at(node),
                        .role = node == led.leader ? ReplicaRole::kLeader : other});
  }
  return LayoutSearch(policy, std::move(replicas), /*must_survive=*/false).Fill();
}

bool LayoutChecker::MustSurvive(const store::Region& region, placement::Policy policy) {
  // Zones count only once half of the suitable nodes have one.
  int balance = 0;
  for (const auto& node : options_.nodes) {
    const LayoutSearch::Candidate candidate{.labels = node.second};
    const auto suits = [&](const auto& rule) { return LayoutSearch::Suits(candidate, rule); };
    if (std::ranges::any_of(policy, suits)) balance += ZoneOf(node.second).empty() ? -1 : 1;
  }
  if (balance < 0) return false;
  if (policy.size() == 1) return IsPossible(policy, /*must_survive=*/true);
  for (const placement::ReplicaRule& rule : policy) {
    if (!rule.isolation_level.empty() && rule.isolation_level != placement::kZoneLabel)
      return false;
  }
  std::erase_if(policy, [](const auto& rule) { return rule.role == ReplicaRole::kLearner; });
  return std::ranges::any_of(options_.nodes, [&](const auto& spare) {
    if (region.PeerOn(StoreId(spare.first + 1)) != nullptr) return false;
    std::vector<LayoutSearch::Candidate> nodes = {{.labels = spare.second}};
    for (const std::size_t voter : VotingNodes(region)) {
      nodes.push_back({.labels = options_.nodes.at(voter)});
    }
    return LayoutSearch(policy, std::move(nodes), /*must_survive=*/true).Fill();
  });
}

std::string LayoutChecker::CheckZones(const store::Region& region,
                                      const placement::Policy& policy) {
  std::map<std::string, std::set<std::size_t>> zones;
  for (const auto& [node, labels] : options_.nodes) zones[ZoneOf(labels)].insert(node);
  for (const auto& [zone, nodes] : zones) {
    if (KeepsQuorum(region, nodes) || !MustSurvive(region, policy)) continue;
    return fmt::format("needlessly depends on the zone '{}'", zone);
  }
  return {};
}

std::string LayoutChecker::Check(const LedRegion& led) {
  const store::Region& region = led.region;
  if (region.joint || region.pending_merge) return "is still changing";
  if (region.id == store::kPlacementRegion) return CheckZones(region, {{.count = 3}});
  const placement::Policy policy = PolicyAt(region.start_key);
  for (const std::string& key : Boundaries()) {
    if (region.Contains(key) && PolicyAt(key) != policy) return "spans the boundary of a rule";
  }
  if (Follows(led, policy)) return CheckZones(region, policy);
  return IsPossible(policy, /*must_survive=*/false) ? "does not follow its rules" : "";
}

}  // namespace rutile::sim
